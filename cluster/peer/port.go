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
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// helloTimeout bounds TLS and the hello of an accepted connection. Who dials
	// says both at once; Raft's own calls give up after 1 s.
	helloTimeout = 2 * time.Second
	// answerTimeout bounds the judgement of a hello, which may ask another replica,
	// and the answer.
	answerTimeout = 3 * time.Second
	// dialTimeout bounds the whole of a connection that is dialled.
	dialTimeout = helloTimeout + answerTimeout
	// dialStagger is the time between the attempts to reach a replica at several
	// addresses. Raft gives all of them together 1 s.
	dialStagger = 100 * time.Millisecond
	// acceptPause is the wait after the listener failed for a passing reason, such
	// as too many open files.
	acceptPause = 50 * time.Millisecond
	// crowdedLogInterval is the least time between two lines about too many handshakes.
	crowdedLogInterval = time.Minute
)

// Options configure a Port. TLS is mutual: the server's configuration has to ask
// for certificates. Both are nil for plaintext.
type Options struct {
	Listener  net.Listener
	ServerTLS *tls.Config
	// ClientTLS returns the settings of the next connection, nil while there is no
	// certificate to show.
	ClientTLS func() *tls.Config
	// Dial opens a TCP connection; nil: the system's, which resolves names each
	// time.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// MaxHandshakes bounds the connections that have not been answered yet; 0: 1024.
	MaxHandshakes int
	// Hello returns what this replica says of itself; the kind and the protocol
	// are filled in.
	Hello func() *slimcppb.Hello
	// LastIndex returns the end of this replica's log, which an answer tells; nil: none
	// does.
	LastIndex func() uint64
	// Admit judges a connection: one of this package's errors refuses it. It may
	// ask others, within the context.
	Admit func(ctx context.Context, hello *slimcppb.Hello) error
	// Keys prove membership; nil: nobody has to.
	Keys Keys
	// AdmitUnproven takes the place of Admit for a caller without a valid proof, which
	// the error describes. It must not remember anything that the caller says. Nil: such
	// callers are refused.
	AdmitUnproven func(hello *slimcppb.Hello, unproven error) error
	// Certificate judges whether a verified certificate may be a replica's; nil: any
	// may. ErrCertificate refuses it.
	Certificate func(leaf *x509.Certificate, replicaID string) error
	// Refused is told when another replica refuses this one.
	Refused func(answer *slimcppb.HelloAnswer, err error)
	// Met is told which replica answered at an address, whether it was wanted there
	// or not; nil: nobody is. An error ends the connection.
	Met    func(answer *slimcppb.HelloAnswer, address string) error
	Logger hclog.Logger
}

// Port is one replica's end of all connections with others.
type Port struct {
	options    Options
	raft       *Queue
	rpc        *Queue
	handshakes *handshakes
	resolved   resolved

	closing context.Context // ends with Close
	close   context.CancelFunc
	running sync.WaitGroup

	mu sync.Mutex
	// open are all connections of both directions. The Raft library leaves its
	// own behind when it shuts down.
	open map[*Conn]struct{}
}

// NewPort accepts connections until Close.
func NewPort(options Options) *Port {
	if options.Dial == nil {
		options.Dial = (&net.Dialer{}).DialContext
	}
	options.Keys = cmp.Or[Keys](options.Keys, noKeys{})
	if options.AdmitUnproven == nil {
		options.AdmitUnproven = func(_ *slimcppb.Hello, unproven error) error { return unproven }
	}
	p := &Port{options: options, handshakes: newHandshakes(cmp.Or(options.MaxHandshakes, maxHandshakes)), open: map[*Conn]struct{}{}}
	p.closing, p.close = context.WithCancel(context.Background())
	p.raft, p.rpc = NewQueue(p.closing, options.Listener.Addr(), maxQueued), NewQueue(p.closing, options.Listener.Addr(), maxQueued)
	p.running.Go(p.accept)
	return p
}

// Close closes the listener and every connection, and waits for what runs.
func (p *Port) Close() error {
	p.close()
	err := p.options.Listener.Close()
	p.running.Wait()
	p.raft.drain()
	p.rpc.drain()
	p.mu.Lock()
	conns := slices.Collect(maps.Keys(p.open))
	p.mu.Unlock()
	var closing sync.WaitGroup // TLS says goodbye, which takes 5 s if nobody reads
	for _, conn := range conns {
		closing.Go(func() { _ = conn.Close() })
	}
	closing.Wait()
	return err
}

// track notes a connection until it is closed: one that was accepted with a hello, or
// one that was dialled with an answer. It closes it if the port is closed.
func (p *Port) track(conn net.Conn, hello *slimcppb.Hello, answer *slimcppb.HelloAnswer) (*Conn, error) {
	tracked := &Conn{Conn: conn, port: p, peer: hello, answer: answer}
	p.mu.Lock()
	closed := p.closing.Err() != nil // Close looks for open connections after that
	if !closed {
		p.open[tracked] = struct{}{}
	}
	p.mu.Unlock()
	if closed {
		_ = conn.Close()
		return nil, ErrClosed
	}
	return tracked, nil
}

// Cut closes the accepted connections of replicas, such as those that were removed.
func (p *Port) Cut(replica func(id string) bool) {
	p.cut(func(conn *Conn) bool { return conn.peer != nil && replica(conn.Caller()) })
}

// CutEarlier closes the connections with a replica's other starts, in both directions:
// behind a network that swallows everything they would stay for long, and each that is
// used again fails only when its time is over.
func (p *Port) CutEarlier(id, bootID string) {
	p.cut(func(conn *Conn) bool {
		other, boot := conn.peer.GetReplicaId(), conn.peer.GetBootId()
		if conn.answer != nil {
			other, boot = conn.answer.GetReplicaId(), conn.answer.GetBootId()
		}
		return other == id && boot != bootID
	})
}

func (p *Port) cut(which func(*Conn) bool) {
	p.mu.Lock()
	var cut []*Conn
	for conn := range p.open {
		if which(conn) {
			cut = append(cut, conn)
		}
	}
	p.mu.Unlock()
	for _, conn := range cut {
		p.running.Go(func() { _ = conn.Close() }) // TLS says goodbye, see Close
	}
}

// RPC returns the listener for a gRPC server. Its connections' remote addresses
// are Addr.
func (p *Port) RPC() net.Listener { return p.rpc }

func (p *Port) accept() {
	var logged time.Time // that there are too many handshakes
	for {
		conn, err := p.options.Listener.Accept()
		switch {
		case err == nil:
		case p.closing.Err() != nil || errors.Is(err, net.ErrClosed):
			return
		default:
			p.options.Logger.Warn("cluster port cannot accept", "error", err)
			sleep.For(p.closing, acceptPause)
			continue
		}
		entry := p.admit(conn)
		if entry.evicted != nil && time.Since(logged) > crowdedLogInterval {
			logged = time.Now()
			p.options.Logger.Warn("too many pending handshakes on the cluster port: closing the oldest", "most_from", entry.evicted.class.host)
		}
		if entry.handshake == nil {
			_ = conn.Close()
			continue
		}
		p.running.Go(func() { p.welcome(entry.handshake) })
	}
}

// admit takes a connection in. It may wait for that.
func (p *Port) admit(conn net.Conn) admission {
	for {
		entry := p.handshakes.enter(conn)
		if entry.wait == 0 {
			return entry
		}
		if !sleep.For(p.closing, entry.wait) {
			return admission{}
		}
	}
}

// welcome takes a connection's hello, answers it, and hands the connection to who
// serves its kind.
func (p *Port) welcome(handshake *handshake) {
	conn, hello, err := p.hear(handshake)
	if err == nil {
		err = within(p.closing, answerTimeout, handshake, func(ctx context.Context) error { return p.answer(ctx, handshake, conn, hello) })
	}
	if !p.handshakes.leave(handshake) {
		err = errEvicted
	}
	if err != nil {
		_ = handshake.Close()
		p.options.Logger.Log(levelOf(err), "refused a connection on the cluster port", "from", HostOf(handshake.RemoteAddr().String()), "reason", Shorten(err.Error()))
		return
	}
	tracked, err := p.track(conn, hello, nil)
	if err != nil {
		return
	}
	queue := p.rpc
	if hello.GetKind() == slimcppb.ConnectionKind_CONNECTION_KIND_RAFT {
		queue = p.raft
	}
	queue.Offer(tracked)
}

// within does something on a connection, which it closes if that lasts too long or
// the context ends.
func within(ctx context.Context, limit time.Duration, conn net.Conn, do func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	err := do(ctx)
	if !stop() {
		err = cmp.Or(ctx.Err(), err)
	}
	return err
}

// hear returns the hello of a handshake, and the connection behind it.
func (p *Port) hear(handshake *handshake) (net.Conn, *slimcppb.Hello, error) {
	conn, hello := handshake.Conn, &slimcppb.Hello{}
	err := within(p.closing, helloTimeout, handshake, func(ctx context.Context) error {
		if p.options.ServerTLS == nil {
			return readFrame(handshake, hello)
		}
		secured := tls.Server(handshake, p.options.ServerTLS)
		conn = secured
		if err := secured.HandshakeContext(ctx); err != nil {
			return fmt.Errorf("%w: %w", errTLS, err)
		}
		p.handshakes.advance(handshake, verified)
		return readFrame(conn, hello)
	})
	if err == nil {
		p.handshakes.advance(handshake, greeted)
	}
	return conn, hello, err
}

// answer says whether a connection stands. The error is nil if it does.
func (p *Port) answer(ctx context.Context, handshake *handshake, conn net.Conn, hello *slimcppb.Hello) error {
	own := p.options.Hello()
	proof, err := p.challenge(conn, hello)
	if err != nil {
		return err
	}
	p.handshakes.advance(handshake, verified)
	refusal := p.judge(ctx, conn, hello, proof.index)
	if refusal != nil && hello.GetKind() == slimcppb.ConnectionKind_CONNECTION_KIND_RAFT &&
		(own.GetClusterId() == "" || hello.GetClusterId() != own.GetClusterId()) {
		return refusal // who speaks Raft knows its cluster: a stranger is told nothing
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
	if errors.Is(refusal, ErrCertificate) { // whoever it is, it is told no more than that
		answer = &slimcppb.HelloAnswer{Protocol: Protocol, Refusal: answer.GetRefusal(), Reason: answer.GetReason()}
	}
	answer.Mac = proof.ofAcceptor(answer)
	if err := writeFrame(conn, answer); err != nil {
		return err
	}
	return refusal
}

func (p *Port) judge(ctx context.Context, conn net.Conn, hello *slimcppb.Hello, proved uint64) error {
	switch {
	case hello.GetProtocol() != Protocol:
		return fmt.Errorf("%w: %d, this replica speaks %d", ErrWrongProtocol, hello.GetProtocol(), Protocol)
	case hello.GetKind() != slimcppb.ConnectionKind_CONNECTION_KIND_RAFT && hello.GetKind() != slimcppb.ConnectionKind_CONNECTION_KIND_RPC:
		return fmt.Errorf("%w: unknown kind of connection %d", ErrWrongProtocol, hello.GetKind())
	}
	if err := CheckNames(hello.GetClusterId(), hello.GetReplicaId(), hello.GetBootId(), hello.GetAdvertise(), hello.GetVersion(), hello.GetWantedReplicaId()); err != nil {
		return fmt.Errorf("%w: %w", ErrWrongProtocol, err)
	}
	if err := p.judgeCertificate(conn, hello.GetReplicaId()); err != nil {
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

// judgeCertificate compares the certificate of the other side with what it says of
// itself.
func (p *Port) judgeCertificate(conn net.Conn, replicaID string) error {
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

// Dial connects to whatever replica is at an address, and says hello. The error says
// why there is no connection; one of this package's errors if it was refused. Names
// are resolved each time.
func (p *Port) Dial(ctx context.Context, kind slimcppb.ConnectionKind, address string) (net.Conn, *slimcppb.HelloAnswer, error) {
	return p.DialVia(ctx, kind, address, address)
}

// DialVia is Dial to one IP:PORT of those that the name in an address stands for.
func (p *Port) DialVia(ctx context.Context, kind slimcppb.ConnectionKind, address, via string) (net.Conn, *slimcppb.HelloAnswer, error) {
	return p.dial(ctx, target{address, via}, p.hello(kind, ""))
}

// Ask returns who is at an address. It asks as one who belongs to no cluster, of whom
// nothing is noted and about whom nobody is asked in turn. A refusal says who refuses,
// too; nil: nobody answered, or nobody with a proof of membership.
func (p *Port) Ask(ctx context.Context, address string) *slimcppb.HelloAnswer {
	hello := p.hello(slimcppb.ConnectionKind_CONNECTION_KIND_RPC, "")
	hello.ClusterId = ""
	conn, answer, err := p.dial(ctx, target{address, address}, hello)
	if err == nil {
		_ = conn.Close()
	}
	return answer
}

func (p *Port) hello(kind slimcppb.ConnectionKind, wanted string) *slimcppb.Hello {
	hello := p.options.Hello()
	hello.Protocol, hello.Kind, hello.WantedReplicaId = Protocol, kind, wanted
	hello.Challenge = newChallenge(p.options.Keys.Newest())
	return hello
}

// DialReplica connects to a replica at the first of its possible addresses at which
// it answers. They are tried dialStagger apart, so that one that swallows everything
// does not use up the time of the others. An address proves nothing: another replica
// there is not taken for the wanted one.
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
	targets := p.resolved.targets(wanted, addresses)
	for i, to := range targets {
		go func() {
			a := attempt{target: i}
			if sleep.For(ctx, time.Duration(i)*dialStagger) {
				a.conn, a.answer, a.err = p.dial(ctx, to, p.hello(kind, wanted))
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
		case <-ctx.Done():
			silent := slices.Index(failures, nil)
			failures[silent] = fmt.Errorf("no answer from %s or its name server: %w", targets[silent].address, ctx.Err())
			return nil, nil, joinFailures(failures)
		}
	}
	return nil, nil, joinFailures(failures)
}

func (p *Port) dial(ctx context.Context, to target, hello *slimcppb.Hello) (net.Conn, *slimcppb.HelloAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	defer context.AfterFunc(p.closing, cancel)()
	conn, answer, err := p.reach(ctx, to, hello)
	switch {
	case err == nil:
		if wanted := hello.GetWantedReplicaId(); wanted != "" {
			p.resolved.note(wanted, to.address, conn)
		}
		tracked, err := p.track(conn, nil, answer)
		if err != nil {
			return nil, nil, err
		}
		return tracked, answer, nil
	case p.closing.Err() != nil:
		err = ErrClosed
	}
	return nil, answer, err
}

// reach opens a connection and says hello.
func (p *Port) reach(ctx context.Context, to target, hello *slimcppb.Hello) (net.Conn, *slimcppb.HelloAnswer, error) {
	conn, err := p.options.Dial(ctx, "tcp", to.via)
	if err != nil {
		return nil, nil, err
	}
	var secured net.Conn
	var answer *slimcppb.HelloAnswer
	err = within(ctx, dialTimeout, conn, func(ctx context.Context) (err error) {
		secured, answer, err = p.introduce(ctx, conn, to, hello)
		return err
	})
	if err != nil {
		_ = conn.Close()
		if ctx.Err() != nil {
			err = fmt.Errorf("%s did not answer: %w", to.via, ctx.Err())
		}
		return nil, answer, err
	}
	return secured, answer, nil
}

func (p *Port) introduce(ctx context.Context, conn net.Conn, to target, hello *slimcppb.Hello) (net.Conn, *slimcppb.HelloAnswer, error) {
	address := to.address
	if p.options.ClientTLS != nil {
		config := p.options.ClientTLS()
		if config == nil {
			return nil, nil, errNoCertificate
		}
		config = config.Clone()
		if config.ServerName == "" {
			config.ServerName = nameOf(address)
		}
		secured := tls.Client(conn, config)
		if err := secured.HandshakeContext(ctx); err != nil {
			return nil, nil, explainHandshake(address, err)
		}
		conn = secured
	}
	answer, proved, err := p.greet(conn, hello)
	if err != nil {
		return nil, nil, explainHello(address, p.options.ClientTLS != nil, err)
	}
	if err := checkAnswer(answer); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", address, err)
	}
	if answer.GetReplicaId() != "" { // only a refusal comes without
		if err := p.judgeCertificate(conn, answer.GetReplicaId()); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", address, err)
		}
	}
	if unproven := p.checkProof(answer.GetReplicaId(), proved); unproven != nil {
		// Whoever it is, it can neither stop this replica nor change where a member is sought.
		err = refused(answer, address)
		if hello.GetWantedReplicaId() != "" || hello.GetClusterId() == "" { // a member is wanted: DialReplica, Ask
			return nil, nil, cmp.Or(err, fmt.Errorf("%s: %w", address, unproven))
		}
		return conn, answer, err
	}
	var met error
	// Whoever has taken over an old IP address is not where the name leads.
	if p.options.Met != nil && (to.via == address || answer.GetReplicaId() == hello.GetWantedReplicaId()) {
		met = p.options.Met(answer, address)
	}
	if err = refused(answer, address); err != nil {
		p.options.Refused(answer, err)
	} else if met != nil {
		err = fmt.Errorf("%s: %w", address, met)
	} else if wanted := hello.GetWantedReplicaId(); wanted != "" && answer.GetReplicaId() != wanted {
		err = fmt.Errorf("%w: at %s runs %s, not %s", ErrOtherReplica, address, answer.GetReplicaId(), wanted)
	}
	return conn, answer, err
}

// nameOf returns the name that a server's certificate has to hold.
func nameOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}
