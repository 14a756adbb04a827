package southbound

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// ledger is the replica's side of a sidecar's ledger (protocol H10, H11).
type ledger struct {
	// known is what the sidecar was told of the state. stream.mu guards it.
	known *slimcppb.KnownNames
	// heard is the number of the last notice that waits to be proposed, or has been.
	heard atomic.Uint64
	// confirmed is the last number that the sidecar was told. It belongs to the owner of the proposals.
	confirmed uint64
}

func (s *sidecar) hasLedger() bool { return s != nil && s.ledger != nil }

// tellKnownNames must precede the answer to the registration. The sidecar then sends what the state lacks.
func (st *stream) tellKnownNames() {
	if !st.sidecar.hasLedger() {
		return
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	known := knownNames(st.service.store.View(), st.registration.nodeID, rand.Uint64())
	if st.outbox.offerNoted(note.Message(&slimcppb.SidecarNote{KnownNames: known}), nil) {
		st.sidecar.ledger.known = known
	}
}

// checkKnownNames is for the moment at which the session is committed. A sidecar that was answered
// before has been told of a state that may have been out of date: its node may have departed. The leader
// then reads the node's list, as after a burst. st.mu is held.
func (st *stream) checkKnownNames() {
	if !st.sidecar.hasLedger() || st.sidecar.ledger.known == nil || !st.sidecar.continues() {
		return
	}
	told := st.sidecar.ledger.known
	if knownNames(st.service.store.View(), st.registration.nodeID, told.GetSeed()).GetSum() != told.GetSum() {
		st.burst.mark()
		go st.tellBurst()
	}
}

func knownNames(view *fsm.View, nodeID string, seed uint64) *slimcppb.KnownNames {
	known := &slimcppb.KnownNames{Seed: seed}
	doubted := func(a fsm.Announcer) bool { return a.NodeID == nodeID && a.DoubtedAt > 0 }
	for name := range view.NamesOf(nodeID) {
		if record, ok := view.NameRecord(name); ok && !slices.ContainsFunc(record.Announcers, doubted) {
			known.Sum += brief.HashName(seed, []byte(record.Key.Encoded()))
		}
	}
	return known
}

// noticeOf returns what a sidecar has added to a message of its node, or nil.
func (s *sidecar) noticeOf(command *controllerpb.ConfigurationCommand) *slimcppb.Notice {
	if !s.hasLedger() {
		return nil
	}
	return note.Of(command).GetNotice()
}

// noticeHeard must follow when all of a notice waits to be proposed.
func (st *stream) noticeHeard(notice *slimcppb.Notice) {
	if notice != nil && st.ctx.Err() == nil {
		st.sidecar.ledger.heard.Store(notice.GetNumber())
		sleep.Wake(st.pending.ready)
	}
}

func (s *sidecar) lastNotice() uint64 {
	if !s.hasLedger() {
		return 0
	}
	return s.ledger.heard.Load()
}

// confirmNotices tells the sidecar that the log has its notices up to a number. If the outbox is full, the
// next confirmation stands for this one too.
func (p *proposals) confirmNotices(number uint64) {
	if number == 0 || number == p.sidecar.ledger.confirmed {
		return
	}
	if p.outbox.offerNoted(note.Message(&slimcppb.SidecarNote{Notice: &slimcppb.Notice{Number: number}}), nil) {
		p.sidecar.ledger.confirmed = number
	}
}

// markSecondAnnouncements is for a session that need not have repeated its names. Apply takes the first
// announcement of a session for that repetition, and would miss that two applications now serve the name.
// With the mark, the end of one of them is audited (protocol N7).
func (p *proposals) markSecondAnnouncements(view *fsm.View, next *batch) {
	if !p.sidecar.hasLedger() {
		return
	}
	for i, change := range next.changes {
		if !change.GetWithdraw() && view.Announces(p.registration.nodeID, next.names[i]) {
			change.Replay = true
		}
	}
}

// askForRecall notes a leader's question in a request for the connections, if the sidecar has a ledger.
func (s *sidecar) askForRecall(call Call, request *controllerpb.ConnectionListRequest) {
	if !s.hasLedger() || call.Recall == nil || request == nil {
		return
	}
	note.Attach(request, &slimcppb.SidecarNote{RecallRequest: call.Recall})
	if proto.Size(request) > note.MaxListBytes {
		request.Reset()
	}
}
