package raftnet

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/callers"
	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// Timeout bounds each of Raft's calls to another replica. A black
	// hole holds up that replica's heartbeats for so long.
	Timeout = time.Second
	// maxPool connections of the transport to another replica are kept.
	maxPool = 3
	// maxInFlight Raft calls to a replica at a time. With more the library parks a
	// follower that refused some entries for ever (hashicorp/raft#612).
	maxInFlight = 1
	// MaxAppendEntries bounds entries in one group commit.
	MaxAppendEntries = 256
	// maxRaftConns bounds the accepted Raft connections of one replica. The library keeps
	// maxPool, and a few more while it replicates.
	maxRaftConns = 16
)

// Transport is what a replica needs of a transport. Both of the library's
// transports have it.
type Transport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// mainLoopTransport sends heartbeats through raft's main loop. Handled on the
// transport's goroutine, beside the main loop, they can put two leaders into
// one term (hashicorp/raft#695).
type mainLoopTransport struct {
	Transport
}

// SetHeartbeatHandler does nothing, on purpose.
func (mainLoopTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// Lone is the transport of a replica without peers. It opens no port.
func Lone(replicaID string) Transport {
	_, transport := raft.NewInmemTransport(raft.ServerAddress(replicaID))
	return mainLoopTransport{Transport: transport}
}

// memberTransport is Raft's transport between members. The library takes an address
// for an identity: it dials one and never asks who answers, and remembers by it whom
// it has voted for. So the address that it sees is the replica's id, each connection
// is bound to an id on both sides, and each request comes with the id of its caller.
type memberTransport struct {
	*raft.NetworkTransport // calls others; it accepts nothing
	gate                   *Gate
	logger                 hclog.Logger
	inbox                  inbox
	disconnected           chan struct{} // It holds a token when a caller has lost its last connection.
	serving                sync.WaitGroup
	closed                 chan struct{}
	closeOnce              sync.Once

	mu sync.Mutex
	// heartbeat handles heartbeats beside the library's main loop; nil: nobody does.
	heartbeat func(raft.RPC)
	callers   map[string]*callerConns // by id
	// nonMembers are the connections of callers that were no members when they
	// connected: who follows its cluster again after a long time may know no other.
	nonMembers *callers.Table
}

// callerConns are the connections that were accepted of one replica.
type callerConns struct {
	open int
	held atomic.Int64
}

// dialMember opens a connection of Raft to a replica, wherever it is.
type dialMember func(ctx context.Context, kind slimcppb.ConnectionKind, id string) (net.Conn, error)

// Options configure the transport of one of several replicas.
type Options struct {
	Listener      net.Listener // of the cluster port's connections for Raft
	Dial          dialMember
	Gate          *Gate
	MaxHandshakes int // of the cluster port
	Logger        hclog.Logger
	// Tests set these to see the library's faults that the settings keep away.
	FastHeartbeats, Pipeline bool
}

// New returns Raft's transport over the cluster port, and the part of it that early elections use.
func New(options Options) (Transport, Candidacy) {
	config := raft.NetworkTransportConfig{MaxPool: maxPool, MaxRPCsInFlight: maxInFlight, Timeout: Timeout, Logger: options.Logger}
	if options.Pipeline {
		config.MaxRPCsInFlight = raft.DefaultMaxRPCsInFlight
	}
	transport := newMemberTransport(config, options)
	if options.FastHeartbeats {
		return transport, transport
	}
	return mainLoopTransport{Transport: transport}, transport
}

func newMemberTransport(config raft.NetworkTransportConfig, options Options) *memberTransport {
	gate := options.Gate
	config.ServerAddressProvider = addressIsID{}
	dial := func(ctx context.Context, kind slimcppb.ConnectionKind, id string) (net.Conn, error) {
		conn, err := options.Dial(ctx, kind, id)
		if err != nil {
			return nil, err
		}
		return boundAnswers(conn, func(err error) { gate.note(id, err) }), nil
	}
	config.Stream = streamLayer{Queue: peer.NewQueue(context.Background(), advertised(gate.Advertise), 0), dial: dial}
	closed := make(chan struct{})
	t := &memberTransport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&config),
		gate:             gate, logger: config.Logger,
		inbox: newInbox(closed), disconnected: make(chan struct{}, 1), closed: closed, callers: map[string]*callerConns{},
		nonMembers: callers.NewTable(callers.NonMembersLimit(options.MaxHandshakes)),
	}
	t.serving.Go(func() { t.accept(options.Listener) })
	return t
}

// Consumer implements raft.Transport.
func (t *memberTransport) Consumer() <-chan raft.RPC { return t.inbox.requests }

// EncodePeer implements raft.Transport: a request names the address of its sender,
// since older versions dial it. A receiver puts the id in its place (gate.go).
func (t *memberTransport) EncodePeer(_ raft.ServerID, address raft.ServerAddress) []byte {
	return []byte(address)
}

// SetHeartbeatHandler implements raft.Transport.
func (t *memberTransport) SetHeartbeatHandler(handler func(raft.RPC)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heartbeat = handler
}

// Close implements raft.WithClose. It does not wait for requests under way: the
// library that would answer them may have ended.
func (t *memberTransport) Close() error {
	t.closeOnce.Do(func() { close(t.closed) })
	return t.NetworkTransport.Close()
}

// accept serves connections until the port is closed.
func (t *memberTransport) accept(listener net.Listener) {
	for {
		accepted, err := listener.Accept()
		if err != nil {
			return
		}
		var held *atomic.Int64
		conn, ok := accepted.(*peer.Conn)
		if ok {
			held = t.enter(conn.Caller())
		}
		if held == nil {
			_ = accepted.Close()
			continue
		}
		stream := t.count(conn)
		t.serving.Go(func() {
			defer t.leave(conn.Caller())
			t.serve(conn.Caller(), stream, held)
		})
	}
}

// enter counts a connection of a replica; nil: it has too many.
func (t *memberTransport) enter(caller string) *atomic.Int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	conns := t.callers[caller]
	if conns == nil {
		conns = &callerConns{}
		t.callers[caller] = conns
	}
	if conns.open >= maxRaftConns {
		return nil
	}
	conns.open++
	return &conns.held
}

func (t *memberTransport) leave(caller string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.callers[caller].open--; t.callers[caller].open == 0 {
		delete(t.callers, caller)
		sleep.Wake(t.disconnected)
	}
}

// count bounds the connections of all callers together that are no members: each may
// have many ids.
func (t *memberTransport) count(conn *peer.Conn) net.Conn {
	if t.gate.InConfiguration(conn.Caller()) {
		return conn
	}
	kept, excess := t.nonMembers.Add(conn, "")
	if excess != nil {
		t.serving.Go(func() { _ = excess.Close() })
	}
	return kept
}

// serve passes on what comes over one connection. It has a transport of the library
// of its own, since a request does not tell by which connection it came.
func (t *memberTransport) serve(caller string, conn net.Conn, held *atomic.Int64) {
	_, nonMember := conn.(*callers.Conn)
	bounded := boundRequests(conn, nonMember, held, func(err error) { t.gate.note(caller, err) })
	single, ended := peer.NewQueue(context.Background(), bounded.LocalAddr(), 1), make(chan struct{})
	single.Put(&endingConn{Conn: bounded, end: sync.OnceFunc(func() { close(ended) })})
	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: streamLayer{Queue: single}, Timeout: Timeout, Logger: t.logger,
	})
	defer func() {
		_ = transport.Close()
		_ = bounded.Close()
	}()
	for {
		select {
		case request := <-transport.Consumer():
			if !t.pass(caller, bounded, request) {
				return
			}
		case <-ended:
			return
		case <-t.closed:
			return
		}
	}
}

// pass hands a request to the library, or refuses it. False: the connection has to
// be closed.
func (t *memberTransport) pass(caller string, conn *boundedConn, request raft.RPC) bool {
	answer, err := t.gate.judgeRequest(caller, request.Command)
	if err != nil || answer != nil {
		if request.Reader != nil {
			conn.ended.Store(true)
		}
		request.Respond(answer, err)
		return request.Reader == nil && !errors.Is(err, peer.ErrRemoved) // what belongs to a snapshot follows it
	}
	t.mu.Lock()
	handler := t.heartbeat
	t.mu.Unlock()
	if handler != nil && isHeartbeat(request.Command) {
		handler(request)
		return true
	}
	if _, ok := request.Command.(*raft.TimeoutNowRequest); ok {
		return t.passHandOver(caller, t.gate.raft.CurrentTerm(), request)
	}
	return t.inbox.put(context.Background(), request) == nil
}

func isHeartbeat(command any) bool {
	request, ok := command.(*raft.AppendEntriesRequest)
	return ok && request.Term != 0 && request.PrevLogEntry == 0 && request.PrevLogTerm == 0 &&
		len(request.Entries) == 0 && request.LeaderCommitIndex == 0
}

// call sends a request if the gate allows it, and has the gate judge the answer and its term.
func (t *memberTransport) call(id raft.ServerID, answer any, term *uint64, send func() error) error {
	if err := t.gate.mayCall(); err != nil {
		return err
	}
	if err := send(); err != nil {
		return ofPeer(err)
	}
	return t.gate.judgeAnswer(id, answer, *term)
}

// AppendEntries implements raft.Transport.
func (t *memberTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	request.Entries = shorten(request.Entries)
	must := t.gate.mustHave(string(id), request.Term) // before it is asked
	if err := t.call(id, response, &response.Term, func() error { return t.NetworkTransport.AppendEntries(id, target, request, response) }); err != nil {
		return err
	}
	return t.gate.judgeLog(id, request, response, must)
}

// RequestVote implements raft.Transport.
func (t *memberTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, request *raft.RequestVoteRequest, response *raft.RequestVoteResponse) error {
	return t.call(id, response, &response.Term, func() error { return t.NetworkTransport.RequestVote(id, target, request, response) })
}

// RequestPreVote implements raft.WithPreVote.
func (t *memberTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, request *raft.RequestPreVoteRequest, response *raft.RequestPreVoteResponse) error {
	return t.call(id, response, &response.Term, func() error { return t.NetworkTransport.RequestPreVote(id, target, request, response) })
}

// InstallSnapshot implements raft.Transport.
func (t *memberTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, request *raft.InstallSnapshotRequest, response *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.call(id, response, &response.Term, func() error { return t.NetworkTransport.InstallSnapshot(id, target, request, response, data) })
}

// TimeoutNow implements raft.Transport.
func (t *memberTransport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, request *raft.TimeoutNowRequest, response *raft.TimeoutNowResponse) error {
	if err := t.gate.mayCall(); err != nil {
		return err
	}
	return ofPeer(t.NetworkTransport.TimeoutNow(id, target, request, response))
}

// ofPeer bounds what the error of another replica says: the library logs it.
func ofPeer(err error) error {
	if err == nil {
		return nil
	}
	if text := peer.Shorten(err.Error()); text != err.Error() {
		return errs.Remote(text, err)
	}
	return err
}

// streamLayer accepts what is put into its queue, and dials replicas by id. The address of the
// queue is what the others are told.
type streamLayer struct {
	*peer.Queue
	dial dialMember // It is nil if the layer dials nobody.
}

// Dial implements raft.StreamLayer.
func (l streamLayer) Dial(id raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if l.dial == nil {
		return nil, net.ErrClosed
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return l.dial(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RAFT, string(id))
}

// advertised is a HOST:PORT that may be a name.
type advertised string

func (a advertised) Network() string { return "tcp" }
func (a advertised) String() string  { return string(a) }

// endingConn tells when the library closes it.
type endingConn struct {
	net.Conn
	end func()
}

// Close implements net.Conn.
func (c *endingConn) Close() error {
	c.end()
	return c.Conn.Close()
}

// addressIsID gives the library a replica's id for its address.
type addressIsID struct{}

// ServerAddr implements raft.ServerAddressProvider.
func (addressIsID) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	return raft.ServerAddress(id), nil
}
