package relay

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster/parts"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

const (
	// maxSessions bounds the sessions of one replica. It takes half as many connections.
	maxSessions = 131_072
	// maxNodeIDBytes is more than the id of a node can have.
	maxNodeIDBytes = 4 << 10
	// maxEventBytes bounds an event: with a first push of 3 MiB, of which it has a part.
	maxEventBytes = 4 << 20
)

var (
	errTooMuch       = errors.New("the replica says more than any replica can")
	errRelayEnded    = errors.New("relay ended")
	errRelayReplaced = errors.New("the replica attached again")
	errRelaySilent   = errors.New("the replica says nothing")
	errNoAttach      = status.Error(codes.InvalidArgument, "the first event must be attach")
)

// attachment is a follower that is attached to this leader, from the leader's
// side.
type attachment struct {
	registry  *registry
	replicaID string

	ctx    context.Context // ends with the attachment; its cause says why
	cancel context.CancelCauseFunc
	heard  atomic.Int64 // when the replica spoke last, in nanoseconds since started
	// assembling streams have a long message under way to memory.
	assembling atomic.Int32
	// started is also the origin of heard.
	started time.Time
	// signals are what the replica is told beside ticks.
	signals chan *slimcppb.RelaySignal
	calls   *messageQueue[*slimcppb.RelayCall]

	// Set by attach, before the registry knows the attachment.
	token   string
	bootID  string
	counter uint64
	live    map[uint64]struct{} // at the moment of the attach

	mu       sync.Mutex
	closed   bool
	calling  bool                          // the stream of the calls is open
	sessions map[uint64]southbound.Session // that can be called, by counter
	pending  map[uint64]*relayedCall
	// overdue are the calls of a session that may be answered late.
	overdue  map[uint64][]uint64
	lastCall uint64
}

// relayedCall waits for its answer.
type relayedCall struct {
	counter uint64                  // of the session
	done    func(southbound.Answer) // nil: it was answered with a timeout
	late    func()                  // nil, as silent: nobody cares
	silent  func()
}

func newAttachment(c *registry, replicaID string) *attachment {
	a := &attachment{
		registry: c, replicaID: replicaID, started: time.Now(),
		signals:  make(chan *slimcppb.RelaySignal, 4),
		calls:    newMessageQueue[*slimcppb.RelayCall](maxRelayBytes),
		sessions: map[uint64]southbound.Session{}, pending: map[uint64]*relayedCall{}, overdue: map[uint64][]uint64{},
	}
	a.ctx, a.cancel = context.WithCancelCause(c.ctx)
	return a
}

// end ends the attachment; the first cause counts. Calls that were not answered
// fail.
func (a *attachment) end(cause error) {
	a.cancel(cause)
	a.mu.Lock()
	a.closed = true
	pending := a.pending
	a.pending = nil
	a.mu.Unlock()
	a.registry.detached(a)
	for _, call := range pending {
		if call.done != nil {
			go call.done(southbound.Answer{Err: southbound.ErrUnreachable})
		}
	}
}

// cause returns what ends the RPCs of an attachment that is over.
func (a *attachment) cause() error {
	cause := context.Cause(a.ctx)
	if _, ok := status.FromError(cause); ok {
		return cause
	}
	return status.Error(codes.Unavailable, cause.Error())
}

func (a *attachment) hear() { a.heard.Store(int64(time.Since(a.started))) }

func (a *attachment) heardAt() time.Time {
	if a.assembling.Load() > 0 {
		return time.Now()
	}
	return a.started.Add(time.Duration(a.heard.Load()))
}

func (a *attachment) silentFor() time.Duration { return time.Since(a.heardAt()) }

// receiveEvents takes the replica's events until the stream ends.
func (a *attachment) receiveEvents(stream slimcppb.RelayService_EventsServer) error {
	event, err := stream.Recv()
	if err != nil {
		return err
	}
	if event.GetAttach() == nil {
		return errNoAttach
	}
	a.attach(event.GetAttach())
	return receive(a, maxEventBytes, stream.Recv, a.take)
}

// inParts is a message that may carry a part of a longer one of its type.
type inParts[M any] interface {
	*M
	proto.Message
	GetPart() *slimcppb.Part
}

// receive hands on the messages of a stream, and puts together those that come in parts.
func receive[M any, P inParts[M]](a *attachment, limit int, next func() (P, error), take func(P)) error {
	assembly := parts.NewAssembly(a.registry.router.memory, limit, func() { a.end(parts.ErrSlow) })
	defer assembly.Close()
	for {
		message, err := next()
		if err != nil {
			return err
		}
		a.hear()
		if part := message.GetPart(); part != nil {
			message = new(M)
			if complete, err := a.assemble(assembly, part, message); err != nil {
				return err
			} else if !complete {
				continue
			}
		}
		take(message)
	}
}

// assemble takes a piece of a long message, and waits for the memory for it. That this
// replica has none is no silence of the other one.
func (a *attachment) assemble(assembly *parts.Assembly, part *slimcppb.Part, message proto.Message) (complete bool, err error) {
	a.assembling.Add(1)
	defer func() {
		a.hear()
		a.assembling.Add(-1)
	}()
	return assembly.Add(a.ctx, part, message)
}

// attach makes the attachment the replica's present one.
func (a *attachment) attach(message *slimcppb.Attach) {
	a.token, a.bootID, a.counter = message.GetToken(), message.GetBootId(), message.GetCounter()
	a.live = make(map[uint64]struct{}, len(message.GetLive()))
	for _, counter := range message.GetLive() {
		a.live[counter] = struct{}{}
	}
	a.hear()
	a.registry.attached(a)
	a.signals <- &slimcppb.RelaySignal{Signal: &slimcppb.RelaySignal_Attached{Attached: &slimcppb.Attached{Term: a.registry.term, TakesParts: true}}}
}

// denies reports whether the attach says that a session of the replica is over
// (protocol S2).
func (a *attachment) denies(session fsm.SessionName) bool {
	if session.BootID != a.bootID {
		return true
	}
	_, live := a.live[session.Counter]
	return session.Counter <= a.counter && !live
}

func (a *attachment) take(event *slimcppb.RelayEvent) {
	switch event := event.GetEvent().(type) {
	case *slimcppb.RelayEvent_Ready:
		a.sessionReady(event.Ready)
	case *slimcppb.RelayEvent_Ended:
		counter := event.Ended.GetCounter()
		a.mu.Lock()
		delete(a.sessions, counter)
		for _, id := range a.overdue[counter] {
			delete(a.pending, id)
		}
		delete(a.overdue, counter)
		a.mu.Unlock()
	case *slimcppb.RelayEvent_Burst:
		a.noteBurst(event.Burst.GetCounter())
		a.registry.router.sessionBurst(event.Burst.GetNodeId(), a.name(event.Burst.GetCounter()))
	case *slimcppb.RelayEvent_MissedBeat:
		a.registry.router.missedBeat(event.MissedBeat.GetNodeId(), a.name(event.MissedBeat.GetCounter()))
	case *slimcppb.RelayEvent_RouteQueries:
		asked := event.RouteQueries
		a.registry.router.routeQueries(asked.GetNodeId(), a.name(asked.GetCounter()), asked.GetQueries())
	case *slimcppb.RelayEvent_Draining:
		a.registry.logger.Info("a replica is shutting down", "replica", a.replicaID)
		a.registry.draining(a)
		select {
		case a.signals <- &slimcppb.RelaySignal{Signal: &slimcppb.RelaySignal_DrainingNoted{DrainingNoted: &slimcppb.DrainingNoted{}}}:
		default: // it was told already
		}
	}
}

// name is that of one of the replica's sessions.
func (a *attachment) name(counter uint64) fsm.SessionName {
	return fsm.SessionName{ReplicaID: a.replicaID, BootID: a.bootID, Counter: counter}
}

// noteBurst keeps it for a driver that does not run yet.
func (a *attachment) noteBurst(counter uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if session, ok := a.sessions[counter]; ok {
		session.Burst = true
		a.sessions[counter] = session
	}
}

func (a *attachment) sessionReady(message *slimcppb.SessionReady) {
	session := southbound.Session{NodeID: message.GetNodeId(), Name: a.name(message.GetCounter()), Burst: message.GetBurst()}
	session.First = firstFromProto(message.GetFirst(), session.NodeID)
	a.mu.Lock()
	_, known := a.sessions[session.Name.Counter]
	if !known && len(a.sessions) >= maxSessions || len(session.NodeID) > maxNodeIDBytes {
		a.mu.Unlock()
		a.end(errTooMuch)
		return
	}
	a.sessions[session.Name.Counter] = session
	calling := a.calling
	a.mu.Unlock()
	if calling {
		a.registry.router.sessionReady(session)
	}
}

// beginCalls: from here on sessions can be called.
func (a *attachment) beginCalls() {
	a.mu.Lock()
	a.calling = true
	sessions := slices.Collect(maps.Values(a.sessions))
	a.mu.Unlock()
	for _, session := range sessions {
		a.registry.router.sessionReady(session)
	}
}

// firstCommand returns the first message of a session; its replica is asked for the
// answer.
func (a *attachment) firstCommand(name fsm.SessionName) (southbound.First, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	session, ok := a.sessions[name.Counter]
	if !ok || !a.calling || session.Name != name {
		return southbound.First{}, false
	}
	first, ok := session.FirstCommand()
	if !ok {
		return first, false
	}
	first.OnAnswer = func(done func(southbound.Answer), late, silent func()) {
		a.call(&slimcppb.RelayCall{
			Kind: slimcppb.CallKind_CALL_KIND_FIRST, Term: a.registry.term, NodeId: session.NodeID, Session: name.Proto(),
			TellSilence: silent != nil,
		}, relayedCall{done: done, late: late, silent: silent})
	}
	return first, true
}

// call queues a request. Its done is called once, from another goroutine, late at
// most once behind an ErrTimeout.
func (a *attachment) call(message *slimcppb.RelayCall, call relayedCall) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		go call.done(southbound.Answer{Err: southbound.ErrUnreachable})
		return
	}
	a.lastCall++
	message.CallId = a.lastCall
	if !a.calls.put(message) {
		go call.done(southbound.Answer{Err: southbound.ErrQueueFull})
		return
	}
	call.counter = message.GetSession().GetCounter()
	a.pending[message.CallId] = &call
}

func (a *attachment) sendSignals(stream slimcppb.RelayService_EventsServer) error {
	ticks := time.Tick(relayTick)
	tick := &slimcppb.RelaySignal{Signal: &slimcppb.RelaySignal_Tick{Tick: &slimcppb.Tick{}}}
	attached := false
	for {
		var signal *slimcppb.RelaySignal
		select {
		case signal = <-a.signals:
			attached = true
		case <-ticks:
			if signal = tick; !attached {
				if time.Since(a.started) > attachTimeout {
					return errNoAttach
				}
				continue // the first signal is the answer to the attach
			}
		case <-a.ctx.Done():
			return a.cause()
		}
		if err := stream.Send(signal); err != nil {
			return err
		}
	}
}

// settle hands an answer to who waits for it.
func (a *attachment) settle(message *slimcppb.RelayAnswer) {
	id := message.GetCallId()
	a.mu.Lock()
	call, ok := a.pending[id]
	if !ok || message.GetSilent() {
		a.mu.Unlock()
		if ok && call.silent != nil {
			go call.silent()
		}
		return
	}
	if message.GetError() == slimcppb.CallError_CALL_ERROR_TIMEOUT && call.late != nil && call.done != nil {
		a.overdue[call.counter] = append(a.overdue[call.counter], id)
	} else {
		delete(a.pending, id)
	}
	done := call.done
	call.done = nil
	a.mu.Unlock()
	switch {
	case !message.GetLate():
		if done != nil {
			go done(answerFromProto(message))
		}
	case done != nil: // it overtook the timeout
		go done(southbound.Answer{Err: southbound.ErrTimeout, MessageID: message.GetMessageId()})
		fallthrough
	default:
		if call.late != nil {
			go call.late()
		}
	}
}
