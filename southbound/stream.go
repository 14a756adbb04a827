package southbound

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
	"github.com/slim-cp/slim-cp/southbound/retry"
)

const (
	// firstMessageTimeout is long: a node may look for its credentials after it
	// opened the stream (protocol A6).
	firstMessageTimeout = 60 * time.Second
	// maxEarlyNotices bounds the notices ahead of a registration. A node sends one for each name
	// that it routed over a link.
	maxEarlyNotices = 100_000
	// answerTimeout bounds the wait for a registration to be committed; a node
	// gives up for good after 10 s (protocol A5).
	answerTimeout = 2 * time.Second
	// partingTimeout bounds what is still said on a stream that is being ended
	// (protocol D5).
	partingTimeout = 5 * time.Second
	// drainSpread is the time over which a stopping replica ends its streams.
	drainSpread = time.Second
)

// rpcStream is the server's side of a control channel.
type rpcStream = grpc.BidiStreamingServer[controllerpb.ControlMessage, controllerpb.ControlMessage]

// stream is one node's control channel. Its RPC handler waits, and a reader runs beside
// it. Two more goroutines run only while they have work: the writer, and the one of the
// proposals, which owns everything that goes into the log.
type stream struct {
	service *Service
	rpc     rpcStream
	peer    net.Addr
	log     hclog.Logger
	outbox  *outbox
	pending *pending

	ctx    context.Context // ends with the stream; its cause says why
	cancel context.CancelCauseFunc
	gone   chan struct{} // closed when the stream is out of the tables
	unread chan struct{} // closed when the reader has ended

	// registration is set before the stream is in Service.sessions.
	registration *registration
	sidecar      *sidecar // nil: the node connects by itself
	// answered is closed when the node may be read on.
	answered chan struct{}
	// leaveUnregistered is set before the stream is answered.
	leaveUnregistered func()
	// releaseSession frees its place among the sessions of the replica.
	releaseSession func()
	committed      chan struct{} // closed when the session is in the state
	refused        chan error    // holds why the registration was refused by Apply

	// parked hands idle proposals to the RPC handler, which resumes them.
	parked chan *proposals

	burst *burst
	// handling: what the node said is being handled; nothing is read meanwhile.
	handling atomic.Bool
	// called: the node has had a call since it registered, and since it last accepted a link.
	called        atomic.Bool
	malformedOnce sync.Once

	// Guarded by Service.mu.
	name    fsm.SessionName
	first   *First
	firstOf fsm.SessionName // the session that first is of
	// firstAnswer is of the first message.
	firstAnswer *future

	mu sync.Mutex // taken after Service.mu
	streamState
	deregistered chan struct{} // of a node that said goodbye: closed when it was answered
	firstID      string
	waiters      map[string]*waiter
	late         map[string]func()
	lateIDs      []string
	routeLists   int       // requests that are not answered yet
	routesListed time.Time // when the last one was
	// sessionLost holds a token when the state no longer has the session.
	sessionLost chan struct{}
	activity    activity
}

// open serves one node.
func (s *Service) open(rpc rpcStream, login Login) error {
	st := s.streamOf(rpc)
	err := st.serve(login)
	s.close(st, err)
	return statusOf(err)
}

func (s *Service) streamOf(rpc rpcStream) *stream {
	st := s.newStream(rpc.Context())
	st.rpc, st.sidecar = rpc, sidecarOf(rpc.Context(), s.store.View())
	if p, ok := peer.FromContext(rpc.Context()); ok {
		st.peer = budget.RemoteAddr(p.Addr)
		st.log = s.logger.With("remote", p.Addr.String())
	}
	s.mu.Lock()
	s.streams[st] = struct{}{}
	s.mu.Unlock()
	return st
}

func (s *Service) newStream(ctx context.Context) *stream {
	st := &stream{
		service:     s,
		log:         s.logger,
		parked:      make(chan *proposals),
		pending:     newPending(s.maxPending),
		gone:        make(chan struct{}),
		unread:      make(chan struct{}),
		answered:    make(chan struct{}),
		committed:   make(chan struct{}),
		refused:     make(chan error, 1),
		waiters:     map[string]*waiter{},
		late:        map[string]func(){},
		sessionLost: make(chan struct{}, 1),
	}
	st.outbox = &outbox{send: st.send}
	st.burst = &burst{over: st.tellBurst, listedWithin: st.listedWithin}
	st.ctx, st.cancel = context.WithCancelCause(ctx)
	return st
}

// close takes a stream out of the tables; nobody can call it afterwards.
func (s *Service) close(st *stream, err error) {
	st.cancel(err)
	s.mu.Lock()
	session := st.name
	_, callable := s.sessions[session]
	delete(s.sessions, session)
	delete(s.streams, st)
	if len(s.streams) == 0 {
		close(s.idle)
		s.idle = make(chan struct{})
	}
	s.mu.Unlock()
	st.failCalls()
	close(st.gone)
	if callable {
		st.log.Info("stream of a node ended", "reason", err)
		s.sessionEnded(st.registration.nodeID, session)
	}
}

// end makes the stream end; the first cause given counts.
func (st *stream) end(cause error) { st.cancel(cause) }

// serve runs in the RPC's handler and returns why the stream ends. When the
// handler returns, gRPC interrupts the reader and the writer.
func (st *stream) serve(login Login) error {
	defer budget.Hold(st.rpc.Context())()
	judged, err := st.awaitLogin(login)
	if err != nil {
		return err
	}
	answered, ended, full := st.awaitTurn()
	defer ended()
	answered = sync.OnceFunc(answered)
	defer answered()
	if err := st.service.quarantine.waitRoom(st.ctx, st.service.draining.Done()); err != nil {
		return err
	}
	if err := st.service.unregistered.waitEnter(st.ctx, st.service.draining.Done(), st.service.heldBack); err != nil {
		return err
	}
	st.leaveUnregistered = sync.OnceFunc(func() { st.service.unregistered.leave(); answered() })
	defer st.leaveUnregistered()
	// The node says nothing before it has the headers, and gRPC would send them
	// with our first message only.
	if err := st.rpc.SendHeader(nil); err != nil {
		return err
	}
	st.outbox.offer(st.greeting())
	request, err := st.awaitFirst()
	if err != nil {
		return err
	}
	view := st.service.store.View()
	registration, fault := parseRegistration(view, request, st.peer)
	registration.fault = fault
	st.registration = registration
	// Escaped: an id with a line break must not make several lines.
	st.log = st.log.With("node", strings.Trim(strconv.Quote(registration.nodeID), `"`))
	if fault != nil {
		st.service.stats.countMalformed("registration")
	}
	if !judged {
		defer st.enterQuarantine(ErrAuthUnavailable)()
		if !st.service.isDraining() {
			st.flush()
			return errUndecided
		}
		return st.drain()
	}
	if full {
		st.answerAndDiscard()
		return st.sendAway()
	}
	if reason := st.judge(view); reason != nil {
		return st.refuse(reason)
	}
	return st.serveNode()
}

func (st *stream) send(message *controllerpb.ControlMessage) error {
	if err := st.ctx.Err(); err != nil {
		return err
	}
	err := st.rpc.Send(message)
	if err != nil {
		st.end(err)
	}
	st.noteMessage(&st.activity.sent)
	return err
}

// awaitFirst starts the reader and returns the node's first message.
func (st *stream) awaitFirst() (*controllerpb.ControlMessage, error) {
	first := make(chan *controllerpb.ControlMessage, 1)
	st.read(func() bool { return st.receiveFirst(first) })
	select {
	case request := <-first:
		return request, nil
	case <-time.After(firstMessageTimeout):
		st.log.Warn("no registration in time", "waited", firstMessageTimeout)
		return nil, errNotRegistered
	case <-st.ctx.Done():
		return nil, context.Cause(st.ctx)
	}
}

// serveNode registers the node, answers it and stays until the stream ends.
func (st *stream) serveNode() error {
	if st.registrationLimit() != "" {
		return st.awaitRoom()
	}
	st.limitDetails()
	s := st.service
	rejected := s.isRejected(st.registration.nodeID)
	if rejected {
		if _, ok := st.leadersView(); !ok {
			return st.waitInQuarantine(errUndecided)
		}
	}
	s.mu.Lock()
	st.name = s.drawName()
	s.addName(st)
	s.mu.Unlock()
	for _, reason := range st.registration.skipped {
		st.malformed("registration", reason)
	}
	for _, reason := range st.registration.undialable {
		st.log.Warn("no other node will dial this one", "reason", reason)
	}
	s.running.Add(1) // until the proposals are closed, also while they are parked
	go st.propose()
	if err := st.awaitCommitted(rejected); err != nil {
		return err
	}
	if err := st.answer(); err != nil {
		return err
	}
	return st.stay()
}

// awaitCommitted returns nil when the node is to be answered: once its session
// is in the state, or provisionally unless it was turned away (protocol A5).
func (st *stream) awaitCommitted(rejected bool) error {
	timeout := answerTimeout
	if rejected {
		timeout = decisionTimeout
	} else if known, _ := st.service.proposer.LeaderKnown(); !known {
		return nil
	}
	select {
	case <-st.committed:
		st.service.forgetRejected(st.registration.nodeID)
		st.claimRemaining()
		return nil
	case reason := <-st.refused:
		if errors.Is(reason, fsm.ErrOverLimit) {
			return st.awaitRoom()
		}
		return st.sayRefused(reason)
	case <-time.After(timeout):
	case <-st.service.draining.Done():
	case <-st.ctx.Done():
		return context.Cause(st.ctx)
	}
	if rejected {
		return st.holdUndecided()
	}
	return nil
}

// answer sends the registration's response, which is always empty, and right
// behind it the first command (protocol A4, C3). Only then can the session be
// called.
func (st *stream) answer() error {
	s := st.service
	answer := &future{}
	view := s.store.View()
	first := &First{Index: view.Index(), OnAnswer: answer.then}
	if !st.sidecar.continues() { // Such a node would get its routes twice (protocol H2).
		first.Links, first.Command = push.First(view, st.registration.nodeID)
	}
	st.tellTerms()
	st.tellKnownNames()
	st.sendNeighbours()
	messages := firstMessages(first.Command)
	first.MessageID = messages[0].GetMessageId()

	s.mu.Lock()
	st.mu.Lock()
	st.admission.answer()
	provisional := st.admission == sessionProvisional
	if provisional {
		s.stats.provisional.Add(1)
	}
	st.firstID = first.MessageID
	for _, link := range first.Links {
		st.registration.listed[link.ID] = struct{}{}
	}
	st.mu.Unlock()
	st.outbox.offer(registerResponse(st.registration.requestID, true))
	err := st.requestFirst(messages, answer)
	session := st.name
	st.first, st.firstOf, st.firstAnswer = first, session, answer
	if err == nil {
		s.sessions[session] = st
	}
	s.mu.Unlock()
	if err != nil {
		return err
	}
	st.log.Info("node registered", "session", session.Counter, "provisional", provisional,
		"links", len(first.Links), "routes", len(first.Command.GetRoutesToSet()))
	s.sessionReady(st.registration.nodeID, session)
	budget.Registered(st.rpc.Context())
	st.setAnswered()
	st.beginIdle()
	return nil
}

// setAnswered: the node has its answer, and may be read on.
func (st *stream) setAnswered() {
	st.leaveUnregistered()
	close(st.answered)
}

// stay waits for the end of a stream that was answered.
func (st *stream) stay() error {
	for {
		select {
		case p := <-st.parked:
			p.awaitWork()
			go p.resume()
		case <-st.ctx.Done():
			return context.Cause(st.ctx)
		case reason := <-st.refused:
			if errors.Is(reason, fsm.ErrOverLimit) {
				return st.sendAway()
			}
			st.service.rememberRejected(st.registration.nodeID)
			st.countRefusal(reason)
			st.log.Warn("registration was rejected after it was acknowledged", "reason", reason)
			return fmt.Errorf("%w: %w", errNotConfirmed, reason)
		case <-st.service.draining.Done():
			return st.drain()
		}
	}
}

// drain ends the stream at some moment of the next second. The answer to a registration may
// just have been offered: a node that does not get it never comes back.
func (st *stream) drain() error {
	if !retry.Pause(st.ctx, rand.N(drainSpread)) {
		return context.Cause(st.ctx)
	}
	st.flushWithin(drainSpread) // one that reads nothing must not hold the replica up
	return errDraining
}

// beginDeregister takes the first goodbye of a node, and ignores any other.
func (st *stream) beginDeregister(requestID string) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.deregistered == nil {
		st.phase.advance(phaseLeaving)
		st.deregistered = make(chan struct{})
		st.service.running.Go(func() { st.deregister(requestID) })
	}
}

// deregister ends a node that says goodbye: the state first, then the answer,
// then the stream (protocol D5). It closes st.deregistered at its end.
func (st *stream) deregister(requestID string) {
	defer close(st.deregistered)
	success, ok := st.proposeDeregister()
	if !ok {
		return
	}
	st.outbox.offer(&controllerpb.ControlMessage{
		MessageId: uuid.NewString(),
		Payload: &controllerpb.ControlMessage_DeregisterNodeResponse{DeregisterNodeResponse: &controllerpb.DeregisterNodeResponse{
			OriginalMessageId: requestID, Success: success,
		}},
	})
	st.flush()
	st.end(errDeregistered)
}

// evict ends the stream for the reconciler and returns when it is gone. The leader
// may hear that a node said goodbye before this replica has answered it: the
// answer is not cut off, and nothing else is said then.
func (st *stream) evict(notifyNode bool) {
	switch deregistered := st.setEnding(); {
	case deregistered != nil:
		select {
		case <-deregistered:
		case <-st.ctx.Done():
		case <-time.After(partingTimeout):
		}
	case notifyNode:
		call := Call{Command: &controllerpb.ConfigurationCommand{Reconcile: true}}
		answered := make(chan struct{})
		err := st.request(call.message(), request{timeout: partingTimeout, done: func(Answer) { close(answered) }})
		if err == nil {
			<-answered
		}
	}
	st.end(errEvicted)
	<-st.gone
}

// flush waits, for a bounded time, until what was offered is on its way.
func (st *stream) flush() { st.flushWithin(partingTimeout) }

func (st *stream) flushWithin(limit time.Duration) {
	ctx, cancel := context.WithTimeout(st.ctx, limit)
	defer cancel()
	if err := st.outbox.flush(ctx); err != nil && !errors.Is(err, context.Canceled) {
		st.log.Debug("node does not read its stream", "error", err)
	}
}

func registerResponse(requestID string, success bool) *controllerpb.ControlMessage {
	return &controllerpb.ControlMessage{
		MessageId: uuid.NewString(),
		Payload: &controllerpb.ControlMessage_RegisterNodeResponse{RegisterNodeResponse: &controllerpb.RegisterNodeResponse{
			OriginalMessageId: requestID, Success: success,
		}},
	}
}

// setEnding: the stream is being ended on purpose, so it gets no new session. It
// returns what is closed when a goodbye that is under way was answered, nil if none is.
func (st *stream) setEnding() (deregistered <-chan struct{}) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.phase.advance(phaseLeaving)
	return st.deregistered
}

// drawName names the next session (protocol S1). s.mu is held, so that an attach
// does not take a name in between for one that has ended.
func (s *Service) drawName() fsm.SessionName {
	return fsm.SessionName{
		ReplicaID: s.proposer.ReplicaID(),
		BootID:    s.proposer.BootID(),
		Counter:   s.counter.Add(1),
	}
}
