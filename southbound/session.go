package southbound

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/retry"
)

// finalFlushTimeout bounds the proposing of what a node said before its stream
// ended.
const finalFlushTimeout = time.Second

// proposals is what one stream puts into the log, one at a time and in order
// (protocol S3). One goroutine at a time owns it.
type proposals struct {
	*stream
	// exposed: the present session's registration may be in the log.
	exposed bool
	// admitted: Apply accepted the node's token under an earlier name.
	admitted bool
	epoch    uint64
	sequence uint64
	// inFlight is proposed again, under the same number, until its outcome is
	// known; numbered says that it has a number of the present session.
	inFlight *batch
	numbered bool
	flapping *flappingNode
	// keptOut: a limit has kept a name out of the log, and the leader has yet to be told.
	keptOut atomic.Bool
	// keptOutAt is when that last happened, and roomDelay is the next wait before looking for room.
	keptOutAt time.Time
	roomDelay time.Duration
}

// outcome says why publishing stopped.
type outcome int

const (
	idle    outcome = iota // nothing waits
	lost                   // the state does not have the session
	over                   // the node is leaving: nothing more of it counts
	stopped                // the context ended
)

// propose registers the stream's session, then proposes what the node says. When
// the state loses the session while the stream lives, it registers another one
// (protocol S5). At the end of the stream it ends the session.
func (st *stream) propose() {
	p := &proposals{stream: st, flapping: st.service.flapping.enter(st.registration.nodeID)}
	if p.register() {
		p.resume()
	} else {
		p.close()
	}
}

// resume goes on with a registered session, until the proposals are parked or have ended.
func (p *proposals) resume() {
	for {
		switch p.publish(p.ctx) {
		case idle:
			return
		case lost:
			p.rename()
			p.service.stats.replaced.Add(1)
			if p.register() {
				continue
			}
		case over:
			p.setEnding()
		}
		p.close()
		return
	}
}

// awaitWork blocks the RPC handler until parked proposals have to be resumed.
func (p *proposals) awaitWork() {
	for {
		select {
		case <-p.sessionLost:
			if !p.needsSession() {
				continue
			}
			sleep.Wake(p.sessionLost)
		case <-p.pending.ready:
		case <-p.service.draining.Done():
		case <-p.ctx.Done():
		}
		return
	}
}

// close ends the session when the stream has ended.
func (p *proposals) close() {
	defer p.service.running.Done()
	<-p.ctx.Done()
	p.finish()
	p.service.removeName(p.stream)
	p.service.flapping.leave(p.registration.nodeID)
}

// register returns true once the session is in the state and visible here. The
// same name is proposed until the outcome is known (protocol S2).
func (p *proposals) register() bool {
	begun := time.Now()
	s, tries := p.service, retry.Backoff{}
	if wait := s.batcher.delay(); wait > 0 && !retry.Pause(p.ctx, wait) {
		return false
	}
	for {
		result, err := s.propose(p.ctx, p.registerCommand())
		p.exposed = p.exposed || err == nil || errors.Is(err, cluster.ErrUnknownOutcome)
		// What follows on these results reads the state behind the command.
		readsState := result.Err == nil || errors.Is(result.Err, fsm.ErrSessionEnded) || errors.Is(result.Err, fsm.ErrReauthenticate) || errors.Is(result.Err, fsm.ErrOverLimit)
		if err == nil && readsState && s.store.WaitApplied(p.ctx, result.Index) != nil {
			return false
		}
		switch {
		case err == nil && result.Err == nil:
			p.epoch, p.sequence = result.Epoch, 0
			p.trace(result, "register", "", begun)
			p.setCommitted()
			s.lockouts.admitted(p.registration.nodeID, p.registration.command.GetPeerAddress())
			return true
		case err == nil && errors.Is(result.Err, fsm.ErrSessionEnded):
			// The name was declared lost before its registration came, or after one
			// whose outcome was not told.
			p.admitted = p.admitted || p.wasAdmitted()
			p.rename()
		case err == nil && errors.Is(result.Err, fsm.ErrReauthenticate):
			// The log itself says so: no leader need confirm what this view refuses.
			if reason := p.judge(s.store.View()); reason != nil && !errors.Is(reason, ErrAuthUnavailable) {
				p.refused <- reason
				return false
			}
		case err == nil && !retriable(result.Err):
			p.refused <- result.Err
			return false
		case permanent(err):
			p.log.Warn("registration cannot be proposed", "error", err)
			p.refused <- err
			return false
		}
		if !tries.Wait(p.ctx) {
			return false
		}
	}
}

// permanent reports whether a proposal can never succeed.
func permanent(err error) bool {
	return errors.Is(err, cluster.ErrTooLarge) || errors.Is(err, cluster.ErrInvalidCommand)
}

func (p *proposals) registerCommand() *slimcppb.Command {
	name := p.sessionName()
	p.mu.Lock()
	defer p.mu.Unlock()
	provisional, judged := p.admission == sessionProvisional, p.admission.everCommitted() || p.admitted
	var epoch uint64
	if provisional && !judged {
		epoch = p.registration.appliedIndex
	}
	command := p.registration.build(name, provisional || judged, epoch)
	command.GetRegisterNode().Held, command.GetRegisterNode().Continued = p.sidecar != nil, p.sidecar.continues()
	return command
}

// wasAdmitted reports whether the node's token opened the session that was lost:
// another one of the same stream is no replay (protocol S5).
func (p *proposals) wasAdmitted() bool {
	hash := string(p.registration.command.GetTokenHash())
	view, ever := p.service.store.View(), time.Time{}
	return view.TokenUsed(hash, fsm.SessionName{}, ever) && !view.TokenUsed(hash, p.sessionName(), ever)
}

// claimRemaining tells of the links that the registration had no room for.
func (st *stream) claimRemaining() {
	notice := uuid.NewString()
	for _, id := range st.registration.unreported {
		st.put(func() bool { return st.pending.addClaim(id, notice) })
	}
}

func (p *proposals) setCommitted() {
	p.mu.Lock()
	defer p.mu.Unlock()
	again := p.admission.everCommitted()
	p.admission = sessionRegistered
	sleep.Wake(p.sessionLost) // it may be lost again: whoever follows the state did not expect it yet
	p.service.stats.registrations.Add(1)
	if !again {
		p.checkKnownNames()
		close(p.committed)
	}
}

// rename gives the stream another session.
func (p *proposals) rename() {
	s := p.service
	s.mu.Lock()
	old, name := p.name, s.drawName()
	p.name = name
	delete(s.names, old)
	s.names[name] = p.stream
	_, callable := s.sessions[old]
	if callable {
		delete(s.sessions, old)
		s.sessions[name] = p.stream
		if !p.firstAnswer.answered() {
			p.firstOf = name
		}
	}
	s.mu.Unlock()
	p.mu.Lock()
	p.admission.rename()
	p.mu.Unlock()
	p.exposed, p.numbered = false, false
	if callable {
		p.log.Warn("session of a live stream was lost, registering it again", "lost", old.Counter, "session", name.Counter)
		s.sessionEnded(p.registration.nodeID, old)
		s.sessionReady(p.registration.nodeID, name)
	}
}

// publish proposes what the node says. If it returns idle, the RPC handler owns the proposals.
func (p *proposals) publish(ctx context.Context) outcome {
	for {
		if result := p.publishPending(ctx); result != idle {
			return result
		}
		select {
		case p.parked <- p:
			return idle
		case <-p.pending.ready:
		case <-p.sessionLost:
			if p.needsSession() {
				return lost
			}
		case <-ctx.Done():
			return stopped
		}
	}
}

// publishPending proposes until nothing waits.
func (p *proposals) publishPending(ctx context.Context) outcome {
	if !p.renewTerms(ctx) {
		return stopped
	}
	for {
		if p.inFlight == nil {
			if !p.slow(ctx) {
				return stopped
			}
			heard := p.sidecar.lastNotice()
			p.inFlight = p.takeBatch()
			if p.inFlight == nil {
				p.confirmNotices(heard)
				return idle
			}
			p.flapping.charge(p.inFlight.flapBytes)
		}
		if result := p.proposeBatch(ctx); result != idle {
			return result
		}
		p.inFlight, p.numbered = nil, false
	}
}

// announces reports whether the state has all that an announcement could tell:
// that the node announces the name, by this session or a newer one, more than
// once, and that nobody doubts it (protocol N5, N7). An audit may be about to
// remove the name, though, if it is not told that the node said it again.
func (p *proposals) announces(name fsm.Name) bool {
	if p.audited() {
		return false
	}
	record, ok := p.service.store.View().NameRecord(name)
	if !ok {
		return false
	}
	for _, announcer := range record.Announcers {
		if announcer.NodeID == p.registration.nodeID {
			return announcer.Epoch >= p.epoch && announcer.Repeated && announcer.DoubtedAt == 0
		}
	}
	return false
}

// proposeBatch returns idle when the batch in flight is settled.
func (p *proposals) proposeBatch(ctx context.Context) outcome {
	if !p.numbered {
		p.sequence++
		p.numbered = true
	}
	s, tries := p.service, retry.Backoff{}
	command := p.batchCommand()
	for {
		result, err := s.propose(ctx, command)
		switch {
		case permanent(err):
			p.log.Warn("dropped a node's message: it cannot be proposed", "error", err)
			return idle
		case err != nil, retriable(result.Err):
		case errors.Is(result.Err, fsm.ErrUnknownSession):
			if s.store.WaitApplied(ctx, result.Index) != nil {
				return stopped
			}
			if p.needsSession() {
				return lost
			}
			return over
		case errors.Is(result.Err, fsm.ErrSessionEnded):
			return over
		default: // a number that was passed is that of an earlier try
			p.count()
			p.traceBatch(result)
			if s.store.WaitApplied(ctx, result.Index) != nil {
				return stopped
			}
			return idle
		}
		if !tries.Wait(ctx) {
			return stopped
		}
	}
}

func (p *proposals) batchCommand() *slimcppb.Command {
	session := p.sessionName().Proto()
	if p.inFlight.linkID != "" {
		return &slimcppb.Command{Payload: &slimcppb.Command_ClaimLink{ClaimLink: &slimcppb.ClaimLink{
			Session: session, Sequence: p.sequence, LinkId: p.inFlight.linkID, MessageId: p.inFlight.messageID,
		}}}
	}
	return &slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: &slimcppb.Announce{
		Session: session, Sequence: p.sequence, Changes: p.inFlight.changes,
	}}}
}

func (p *proposals) count() {
	if p.inFlight.linkID != "" {
		p.service.stats.claims.Add(1)
	}
	p.service.stats.announcements.Add(uint64(len(p.inFlight.changes)))
}

// finish proposes the final messages of a node whose stream has ended, such as the
// withdrawals of one that stops, and then the end of its session. A registration
// that was surely never proposed needs no end.
func (p *proposals) finish() {
	if !p.exposed {
		return
	}
	<-p.unread // gRPC has ended the reader; what it read still counts
	if p.current().admission == sessionRegistered {
		ctx, cancel := context.WithTimeout(p.service.background, finalFlushTimeout)
		p.publishPending(ctx)
		cancel()
	}
	lost := lostSession{name: p.sessionName(), reason: slimcppb.LossReason_LOSS_REASON_ENDED}
	if p.sidecar.lostNode() {
		lost.goneNode, lost.goodbye = p.registration.nodeID, p.sidecar.goodbye.Load()
	} else if p.service.isDraining() {
		return // the leader ends the sessions of a stopping replica (protocol A3)
	}
	p.service.lostSessions.add(lost)
}

// proposeDeregister marks the node as leaving. ok is false if the stream ended
// first.
func (st *stream) proposeDeregister() (success, ok bool) {
	select {
	case <-st.committed:
	case <-st.ctx.Done():
		return false, false
	}
	var tries retry.Backoff
	for {
		result, err := st.service.propose(st.ctx, &slimcppb.Command{
			Payload: &slimcppb.Command_DeregisterNode{DeregisterNode: &slimcppb.DeregisterNode{
				Session: st.sessionName().Proto(),
			}},
		})
		if err == nil && !retriable(result.Err) {
			return result.Err == nil, true
		}
		if !tries.Wait(st.ctx) {
			return false, false
		}
	}
}

func (st *stream) sessionName() fsm.SessionName {
	st.service.mu.Lock()
	defer st.service.mu.Unlock()
	return st.name
}

// needsSession reports whether the state lost the session of a stream that lives
// on (protocol S5). It may be called by any goroutine.
func (st *stream) needsSession() bool {
	name := st.sessionName()
	if now := st.current(); !now.goesOn() || now.admission != sessionRegistered {
		return false
	}
	// Read after the admission: the view holds the registration.
	view := st.service.store.View()
	if _, ok := view.SessionNode(name); ok {
		return false
	}
	node, ok := view.Node(st.registration.nodeID)
	return !ok || node.State != fsm.NodeLeaving
}

// follow watches the state for sessions that it lost.
func (s *Service) follow(feed *fsm.Feed) {
	defer feed.Close()
	for {
		changes, _, err := feed.Next(s.background)
		if err != nil {
			return
		}
		if changes.Fleet || changes.Trees || len(changes.Nodes) > 0 {
			s.neighbours.Changed()
		}
		for _, st := range s.streamsOf(changes) {
			if st.needsSession() {
				sleep.Wake(st.sessionLost)
			}
			if changes.Fleet && st.sidecar != nil {
				sleep.Wake(st.pending.ready) // Its terms may have changed.
			}
		}
	}
}

// streamsOf returns the streams of nodes that a change concerns.
func (s *Service) streamsOf(changes fsm.Changes) []*stream {
	all := changes.All || changes.Fleet
	if !all && len(changes.Nodes) == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if all {
		return slices.Collect(maps.Values(s.names))
	}
	var streams []*stream
	for _, id := range slices.Compact(slices.Sorted(slices.Values(changes.Nodes))) {
		streams = append(streams, s.ofNode[id]...)
	}
	return streams
}
