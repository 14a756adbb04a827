package peer

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// helloTimeout is the timeout for the TLS handshake and the Hello, in which the caller identifies
	// itself, on an accepted connection. A replica sends both without delay, and Raft's own calls give
	// up after 1 s.
	helloTimeout = 2 * time.Second
	// answerTimeout is the timeout for authorizing a caller, which may need a dial to another replica,
	// and for sending the answer.
	answerTimeout = 3 * time.Second
	// dialTimeout is the timeout for a whole dial, including the handshake.
	dialTimeout = helloTimeout + answerTimeout
	// dialStagger is the time between the attempts to reach a replica at several addresses. All
	// attempts must fit into the 1 s after which Raft gives up a dial.
	dialStagger = 100 * time.Millisecond
	// acceptRetryDelay is the wait after a temporary error of the listener, such as too many open files.
	acceptRetryDelay = 50 * time.Millisecond
	// evictionLogInterval is the minimum interval between two warnings about too many pending handshakes.
	evictionLogInterval = time.Minute
)

// Options configure a Port. TLS is mutual, so ServerTLS must require client certificates. For
// plaintext, ServerTLS and ClientTLS are both nil.
type Options struct {
	Listener  net.Listener
	ServerTLS *tls.Config
	// ClientTLS returns the settings for the next connection, or nil while there is no client certificate.
	ClientTLS func() *tls.Config
	// Dial opens a TCP connection. If it is nil, net.Dialer is used, which resolves host names each time.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// MaxHandshakes limits the accepted connections whose caller has not been admitted or refused yet.
	// 0 means 1024.
	MaxHandshakes int
	// Hello returns the message with which this replica identifies itself on a connection. The port
	// fills in the kind of connection and the protocol version.
	Hello func() *slimcppb.Hello
	// AwaitsSuccessor, if not nil, reports whether a replica that is dialled is to return under a new id.
	AwaitsSuccessor func(replicaID string) bool
	// LastIndex returns the last index of this replica's log, which is sent in the answer to a hello.
	// If it is nil, no index is sent.
	LastIndex func() uint64
	// Admit authorizes a connection by its hello, and refuses it by returning one of this package's
	// errors. It may contact other replicas, within the context.
	Admit func(ctx context.Context, hello *slimcppb.Hello) error
	// Keys are the shared secrets with which both sides prove that they are members. If it is nil, no
	// proof is required.
	Keys Keys
	// AdmitUnproven is called instead of Admit for a caller without a valid proof of membership; the
	// error describes what is wrong with the proof. It must not store anything from the hello. If it is
	// nil, such callers are refused.
	AdmitUnproven func(hello *slimcppb.Hello, unproven error) error
	// Certificate checks that a verified certificate belongs to the replica with the given id, and
	// returns ErrCertificate if not. If it is nil, any certificate is accepted.
	Certificate func(leaf *x509.Certificate, replicaID string) error
	// Refused is called when another replica refuses a connection from this one.
	Refused func(answer *slimcppb.HelloAnswer, err error)
	// Met, if not nil, is called after a dial with the answer of the replica that was reached at an
	// address, even if another one was wanted. An error ends the connection.
	Met    func(answer *slimcppb.HelloAnswer, address string) error
	Logger hclog.Logger
}

// Port is a replica's cluster port: it accepts and dials all connections with other replicas.
type Port struct {
	options    Options
	raftQueue  *Queue
	rpcQueue   *Queue
	handshakes *handshakeLimiter
	lastIPs    lastIPCache

	closing context.Context // cancelled by Close
	close   context.CancelFunc
	running sync.WaitGroup

	mu sync.Mutex
	// openConns has all accepted and dialled connections, so that Close can close them. The Raft
	// library leaves its connections open when it shuts down.
	openConns map[*Conn]struct{}
}

// NewPort returns a Port that accepts connections until Close.
func NewPort(options Options) *Port {
	if options.Dial == nil {
		options.Dial = (&net.Dialer{}).DialContext
	}
	options.Keys = cmp.Or[Keys](options.Keys, noKeys{})
	if options.AdmitUnproven == nil {
		options.AdmitUnproven = func(_ *slimcppb.Hello, unproven error) error { return unproven }
	}
	p := &Port{options: options, handshakes: newHandshakeLimiter(cmp.Or(options.MaxHandshakes, maxHandshakes)), openConns: map[*Conn]struct{}{}}
	p.closing, p.close = context.WithCancel(context.Background())
	p.raftQueue, p.rpcQueue = NewQueue(p.closing, options.Listener.Addr(), maxQueued), NewQueue(p.closing, options.Listener.Addr(), maxQueued)
	p.running.Go(p.accept)
	return p
}

// Close closes the listener and every connection, and waits for the port's goroutines.
func (p *Port) Close() error {
	p.close()
	err := p.options.Listener.Close()
	p.running.Wait()
	p.raftQueue.drain()
	p.rpcQueue.drain()
	p.mu.Lock()
	conns := slices.Collect(maps.Keys(p.openConns))
	p.mu.Unlock()
	var closing sync.WaitGroup // in parallel: a TLS close takes 5 s if the peer does not read
	for _, conn := range conns {
		closing.Go(func() { _ = conn.Close() })
	}
	closing.Wait()
	return err
}

// trackConn registers a connection with the port until it is closed. hello is set for an accepted
// connection, and answer for a dialled one. If the port is closed, trackConn closes the connection.
func (p *Port) trackConn(conn net.Conn, hello *slimcppb.Hello, answer *slimcppb.HelloAnswer) (*Conn, error) {
	tracked := &Conn{Conn: conn, port: p, callerHello: hello, helloAnswer: answer}
	p.mu.Lock()
	closed := p.closing.Err() != nil // read under mu: Close cancels p.closing before it collects openConns
	if !closed {
		p.openConns[tracked] = struct{}{}
	}
	p.mu.Unlock()
	if closed {
		_ = conn.Close()
		return nil, ErrClosed
	}
	return tracked, nil
}

// Cut closes the accepted connections of the replicas that the function selects, such as removed ones.
func (p *Port) Cut(replica func(id string) bool) {
	p.closeMatching(func(conn *Conn) bool { return conn.callerHello != nil && replica(conn.Caller()) })
}

// CutEarlier closes the accepted and dialled connections to earlier processes of a replica: those whose
// boot id is not bootID. Behind a network that drops packets they would stay open for long, and each
// reuse would fail only after its timeout.
func (p *Port) CutEarlier(id, bootID string) {
	p.closeMatching(func(conn *Conn) bool {
		other, boot := conn.callerHello.GetReplicaId(), conn.callerHello.GetBootId()
		if conn.helloAnswer != nil {
			other, boot = conn.helloAnswer.GetReplicaId(), conn.helloAnswer.GetBootId()
		}
		return other == id && boot != bootID
	})
}

func (p *Port) closeMatching(which func(*Conn) bool) {
	p.mu.Lock()
	var cut []*Conn
	for conn := range p.openConns {
		if which(conn) {
			cut = append(cut, conn)
		}
	}
	p.mu.Unlock()
	for _, conn := range cut {
		p.running.Go(func() { _ = conn.Close() }) // a TLS close may block: see Close
	}
}

// RPC returns the listener of the connections for gRPC. Their remote addresses are of type Addr.
func (p *Port) RPC() net.Listener { return p.rpcQueue }

func (p *Port) accept() {
	var logged time.Time // when the last warning about too many handshakes was logged
	for {
		conn, err := p.options.Listener.Accept()
		switch {
		case err == nil:
		case p.closing.Err() != nil || errors.Is(err, net.ErrClosed):
			return
		default:
			p.options.Logger.Warn("cluster port cannot accept", "error", err)
			sleep.For(p.closing, acceptRetryDelay)
			continue
		}
		entry := p.waitForAdmission(conn)
		if entry.evicted != nil && time.Since(logged) > evictionLogInterval {
			logged = time.Now()
			p.options.Logger.Warn("too many pending handshakes on the cluster port: closing the oldest", "most_from", entry.evicted.class.host)
		}
		if entry.handshake == nil {
			_ = conn.Close()
			continue
		}
		p.running.Go(func() { p.handleHandshake(entry.handshake) })
	}
}

// waitForAdmission passes a new connection to the handshake limiter, and waits while no handshake may
// be evicted yet.
func (p *Port) waitForAdmission(conn net.Conn) admission {
	for {
		entry := p.handshakes.tryAdmit(conn)
		if entry.retryAfter == 0 {
			return entry
		}
		if !sleep.For(p.closing, entry.retryAfter) {
			return admission{}
		}
	}
}

// handleHandshake reads and answers a connection's hello, and then queues the connection for Raft or for gRPC.
func (p *Port) handleHandshake(handshake *handshake) {
	conn, hello, err := p.readHello(handshake)
	if err == nil {
		err = runOrClose(p.closing, answerTimeout, handshake, func(ctx context.Context) error { return p.answerHello(ctx, handshake, conn, hello) })
	}
	if !p.handshakes.finish(handshake) {
		err = errEvicted
	}
	if err != nil {
		_ = handshake.Close()
		p.options.Logger.Log(refusalLogLevel(err), "refused a connection on the cluster port", "from", HostOf(handshake.RemoteAddr().String()), "reason", Shorten(err.Error()))
		return
	}
	tracked, err := p.trackConn(conn, hello, nil)
	if err != nil {
		return
	}
	queue := p.rpcQueue
	if hello.GetKind() == slimcppb.ConnectionKind_CONNECTION_KIND_RAFT {
		queue = p.raftQueue
	}
	queue.Offer(tracked)
}

// runOrClose runs do, and closes the connection if do exceeds the timeout or the context ends.
func runOrClose(ctx context.Context, limit time.Duration, conn net.Conn, do func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	err := do(ctx)
	if !stop() {
		err = cmp.Or(ctx.Err(), err)
	}
	return err
}

// readHello does the TLS handshake, if there is TLS, and reads the hello. It returns the connection to
// use from then on.
func (p *Port) readHello(handshake *handshake) (net.Conn, *slimcppb.Hello, error) {
	conn, hello := handshake.Conn, &slimcppb.Hello{}
	err := runOrClose(p.closing, helloTimeout, handshake, func(ctx context.Context) error {
		if p.options.ServerTLS == nil {
			return readFrame(handshake, hello)
		}
		secured := tls.Server(handshake, p.options.ServerTLS)
		conn = secured
		if err := secured.HandshakeContext(ctx); err != nil {
			return fmt.Errorf("%w: %w", errTLS, err)
		}
		p.handshakes.advance(handshake, stageVerified)
		return readFrame(conn, hello)
	})
	if err == nil {
		p.handshakes.advance(handshake, stageHelloReceived)
	}
	return conn, hello, err
}

// answerHello has the caller prove its membership, authorizes it, and sends the answer to its Hello. It
// returns nil if the connection is accepted.
func (p *Port) answerHello(ctx context.Context, handshake *handshake, conn net.Conn, hello *slimcppb.Hello) error {
	own := p.options.Hello()
	proof, err := p.challengeDialler(conn, hello)
	if err != nil {
		return err
	}
	p.handshakes.advance(handshake, stageVerified)
	refusal := p.authorizeHello(ctx, conn, hello, proof.keyIndex)
	if refusal != nil && hello.GetKind() == slimcppb.ConnectionKind_CONNECTION_KIND_RAFT &&
		(own.GetClusterId() == "" || hello.GetClusterId() != own.GetClusterId()) {
		return refusal // send no answer: a legitimate Raft caller would have this cluster's id
	}
	answer := &slimcppb.HelloAnswer{
		Protocol: Protocol, ClusterId: own.GetClusterId(), ReplicaId: own.GetReplicaId(),
		BootId: own.GetBootId(), Version: own.GetVersion(), Schema: own.GetSchema(), Boots: own.GetBoots(),
	}
	if refusal == nil && p.options.LastIndex != nil {
		answer.LastIndex = new(p.options.LastIndex())
	}
	if refusal != nil {
		answer.Refusal, answer.Reason = refusalOf(refusal), refusal.Error()
	}
	if errors.Is(refusal, ErrCertificate) { // reveal nothing but the refusal to a caller with a wrong certificate
		answer = &slimcppb.HelloAnswer{Protocol: Protocol, Refusal: answer.GetRefusal(), Reason: answer.GetReason()}
	}
	answer.Mac = proof.acceptorMAC(answer)
	if err := writeFrame(conn, answer); err != nil {
		return err
	}
	return refusal
}

func (p *Port) authorizeHello(ctx context.Context, conn net.Conn, hello *slimcppb.Hello, proved uint64) error {
	switch {
	case hello.GetProtocol() != Protocol:
		return fmt.Errorf("%w: %d, this replica speaks %d", ErrWrongProtocol, hello.GetProtocol(), Protocol)
	case hello.GetKind() != slimcppb.ConnectionKind_CONNECTION_KIND_RAFT && hello.GetKind() != slimcppb.ConnectionKind_CONNECTION_KIND_RPC:
		return fmt.Errorf("%w: unknown kind of connection %d", ErrWrongProtocol, hello.GetKind())
	}
	if err := CheckNames(hello.GetClusterId(), hello.GetReplicaId(), hello.GetBootId(), hello.GetAdvertise(), hello.GetVersion(), hello.GetWantedReplicaId()); err != nil {
		return fmt.Errorf("%w: %w", ErrWrongProtocol, err)
	}
	if err := p.checkCertificate(conn, hello.GetReplicaId()); err != nil {
		return err
	}
	err := p.checkProof(hello.GetReplicaId(), proved)
	if err == nil {
		err = p.options.Admit(ctx, hello)
	} else {
		err = p.options.AdmitUnproven(hello, err)
	}
	if err != nil {
		return err
	}
	own := p.options.Hello().GetReplicaId()
	if wanted := hello.GetWantedReplicaId(); wanted != "" && wanted != own {
		return fmt.Errorf("%w: %s, not %s", ErrOtherReplica, own, wanted)
	}
	return nil
}

// checkCertificate checks that the other side's certificate belongs to the replica id that it claims.
func (p *Port) checkCertificate(conn net.Conn, replicaID string) error {
	secured, ok := conn.(*tls.Conn)
	if !ok || p.options.Certificate == nil {
		return nil
	}
	chain := secured.ConnectionState().PeerCertificates
	if len(chain) == 0 {
		return fmt.Errorf("%w: none was shown", ErrCertificate)
	}
	return p.options.Certificate(chain[0], replicaID)
}

// Dial connects to whatever replica is at an address, and exchanges hellos. If the replica refuses, the
// error wraps one of this package's errors. Host names are resolved each time.
func (p *Port) Dial(ctx context.Context, kind slimcppb.ConnectionKind, address string) (net.Conn, *slimcppb.HelloAnswer, error) {
	return p.DialVia(ctx, kind, address, address)
}

// DialVia is like Dial, but connects to via, an IP:PORT that the host name in address resolves to.
func (p *Port) DialVia(ctx context.Context, kind slimcppb.ConnectionKind, address, via string) (net.Conn, *slimcppb.HelloAnswer, error) {
	return p.dial(ctx, dialTarget{address, via}, p.newHello(kind, ""))
}

// Ask finds out which replica is at an address, and closes the connection again. A refusal identifies
// the replica too. Ask returns nil if nobody answered, or the answer had no proof of membership.
func (p *Port) Ask(ctx context.Context, address string) *slimcppb.HelloAnswer {
	conn, answer, err := p.DialAsNonMember(ctx, address)
	if err == nil {
		_ = conn.Close()
	}
	return answer
}

// DialAsNonMember opens a connection for gRPC with a Hello that has no cluster id. So the other side asks
// for no proof of membership, stores nothing about the caller, and does not dial it in return.
func (p *Port) DialAsNonMember(ctx context.Context, address string) (net.Conn, *slimcppb.HelloAnswer, error) {
	hello := p.newHello(slimcppb.ConnectionKind_CONNECTION_KIND_RPC, "")
	hello.ClusterId = ""
	return p.dial(ctx, dialTarget{address, address}, hello)
}

func (p *Port) newHello(kind slimcppb.ConnectionKind, wanted string) *slimcppb.Hello {
	hello := p.options.Hello()
	hello.Protocol, hello.Kind, hello.WantedReplicaId = Protocol, kind, wanted
	hello.AwaitsSuccessor = p.options.AwaitsSuccessor != nil && p.options.AwaitsSuccessor(wanted)
	hello.Challenge = newChallenge(p.options.Keys.Newest())
	return hello
}

// DialReplica connects to a replica at the first of its possible addresses at which it answers. The
// attempts start dialStagger apart, so that an address that drops packets does not use up the time of
// the others. An address proves nothing: another replica that answers there is not accepted.
func (p *Port) DialReplica(ctx context.Context, kind slimcppb.ConnectionKind, wanted string, addresses []string) (net.Conn, *slimcppb.HelloAnswer, error) {
	if len(addresses) == 0 {
		return nil, nil, fmt.Errorf("no address of %s is known", wanted)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type attempt struct {
		target int
		conn   net.Conn
		answer *slimcppb.HelloAnswer
		err    error
	}
	attempts := make(chan attempt)
	targets := p.lastIPs.dialTargets(wanted, addresses)
	for i, to := range targets {
		go func() {
			a := attempt{target: i}
			if sleep.For(ctx, time.Duration(i)*dialStagger) {
				a.conn, a.answer, a.err = p.dial(ctx, to, p.newHello(kind, wanted))
			} else {
				a.err = ctx.Err()
			}
			select {
			case attempts <- a:
			case <-ctx.Done():
				if a.conn != nil {
					_ = a.conn.Close()
				}
			}
		}()
	}
	failures := make([]error, len(targets))
	for range targets {
		select {
		case a := <-attempts:
			if a.err == nil {
				return a.conn, a.answer, nil
			}
			failures[a.target] = a.err
			if other := a.answer.GetReplicaId(); a.target > 0 && other != "" && other != wanted { // Its refusal is not that of the wanted one.
				failures[a.target] = ErrOtherReplica
			}
		case <-ctx.Done():
			silent := slices.Index(failures, nil)
			failures[silent] = fmt.Errorf("no answer from %s or its name server: %w", targets[silent].address, ctx.Err())
			return nil, nil, joinDialErrors(failures)
		}
	}
	return nil, nil, joinDialErrors(failures)
}

func (p *Port) dial(ctx context.Context, to dialTarget, hello *slimcppb.Hello) (net.Conn, *slimcppb.HelloAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	defer context.AfterFunc(p.closing, cancel)()
	conn, answer, err := p.connect(ctx, to, hello)
	switch {
	case err == nil:
		if wanted := hello.GetWantedReplicaId(); wanted != "" {
			p.lastIPs.record(wanted, to.address, conn)
		}
		tracked, err := p.trackConn(conn, nil, answer)
		if err != nil {
			return nil, nil, err
		}
		return tracked, answer, nil
	case p.closing.Err() != nil:
		err = ErrClosed
	}
	return nil, answer, err
}

// connect opens a TCP connection and does the client's side of the handshake.
func (p *Port) connect(ctx context.Context, to dialTarget, hello *slimcppb.Hello) (net.Conn, *slimcppb.HelloAnswer, error) {
	conn, err := p.options.Dial(ctx, "tcp", to.dialAddress)
	if err != nil {
		return nil, nil, err
	}
	var secured net.Conn
	var answer *slimcppb.HelloAnswer
	err = runOrClose(ctx, dialTimeout, conn, func(ctx context.Context) (err error) {
		secured, answer, err = p.clientHandshake(ctx, conn, to, hello)
		return err
	})
	if err != nil {
		_ = conn.Close()
		if ctx.Err() != nil {
			err = fmt.Errorf("%s did not answer: %w", to.dialAddress, ctx.Err())
		}
		return nil, answer, err
	}
	return secured, answer, nil
}

func (p *Port) clientHandshake(ctx context.Context, conn net.Conn, to dialTarget, hello *slimcppb.Hello) (net.Conn, *slimcppb.HelloAnswer, error) {
	address := to.address
	if p.options.ClientTLS != nil {
		config := p.options.ClientTLS()
		if config == nil {
			return nil, nil, errNoCertificate
		}
		config = config.Clone()
		if config.ServerName == "" {
			config.ServerName = serverNameOf(address)
		}
		secured := tls.Client(conn, config)
		if err := secured.HandshakeContext(ctx); err != nil {
			return nil, nil, explainTLSError(address, err)
		}
		conn = secured
	}
	answer, proved, err := p.sendHelloAndProof(conn, hello)
	if err != nil {
		return nil, nil, explainHelloError(address, p.options.ClientTLS != nil, err)
	}
	if err := sanitiseHelloAnswer(answer); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", address, err)
	}
	if answer.GetReplicaId() != "" { // only a refusal has no replica id
		if err := p.checkCertificate(conn, answer.GetReplicaId()); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", address, err)
		}
	}
	if unproven := p.checkProof(answer.GetReplicaId(), proved); unproven != nil {
		// A peer without a proof of membership must not stop this replica or change a member's known
		// address, so the callbacks Refused and Met are not called.
		err = refusalError(answer, address)
		if hello.GetWantedReplicaId() != "" || hello.GetClusterId() == "" { // the callers DialReplica and Ask require a proof of membership
			return nil, nil, cmp.Or(err, fmt.Errorf("%s: %w", address, unproven))
		}
		return conn, answer, err
	}
	var met error
	// Skip the callback Met if another replica answered at a cached IP address: Met would store the
	// host name as that replica's address, although the name does not lead to it.
	if p.options.Met != nil && (to.dialAddress == address || answer.GetReplicaId() == hello.GetWantedReplicaId()) {
		met = p.options.Met(answer, address)
	}
	if err = refusalError(answer, address); err != nil {
		p.options.Refused(answer, err)
	} else if met != nil {
		err = fmt.Errorf("%s: %w", address, met)
	} else if wanted := hello.GetWantedReplicaId(); wanted != "" && answer.GetReplicaId() != wanted {
		err = fmt.Errorf("%w: at %s runs %s, not %s", ErrOtherReplica, address, answer.GetReplicaId(), wanted)
	}
	return conn, answer, err
}

// serverNameOf returns the host of an address, which the server's certificate must contain.
func serverNameOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}
