package southbound

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// ledgerSync tracks what a replica has exchanged with a sidecar's ledger about the node's names
// (protocol H10, H11).
type ledgerSync struct {
	// sentKnownNames is the checksum of the node's names that the sidecar was sent. stream.mu guards it.
	sentKnownNames *slimcppb.KnownNames
	// lastReceivedNumber is the sequence number of the last announcement or withdrawal that was queued to be proposed.
	lastReceivedNumber atomic.Uint64
	// lastConfirmedNumber is the last sequence number that was confirmed to the sidecar. Only the
	// goroutine that owns the sessionProposer uses it.
	lastConfirmedNumber uint64
}

// sendKnownNames sends the sidecar a checksum of the node's names in the state, so that it can send
// what the state lacks. It must precede the response to the registration.
func (st *stream) sendKnownNames() {
	if st.sidecar == nil {
		return
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	known := checksumOfNames(st.service.store.View(), st.registration.nodeID, rand.Uint64())
	if st.outbox.tryOffer(note.NewAckMessage(&slimcppb.SidecarNote{KnownNames: known}), nil) {
		st.sidecar.ledger.sentKnownNames = known
	}
}

// checkKnownNames checks, when the session is committed, that the checksum of the node's names which
// the sidecar was sent is still right. It may not be, since the node may have departed in between. If
// it differs, the leader is made to read the node's route list. st.mu is held.
func (st *stream) checkKnownNames() {
	if !st.sidecar.isContinued() || st.sidecar.ledger.sentKnownNames == nil {
		return
	}
	sent := st.sidecar.ledger.sentKnownNames
	if checksumOfNames(st.service.store.View(), st.registration.nodeID, sent.GetSeed()).GetSum() != sent.GetSum() {
		st.burst.requireRouteListCheck()
		go st.reportBurst()
	}
}

func checksumOfNames(view *fsm.View, nodeID string, seed uint64) *slimcppb.KnownNames {
	known := &slimcppb.KnownNames{Seed: seed}
	unverified := func(a fsm.Announcer) bool { return a.NodeID == nodeID && a.UnverifiedAt > 0 }
	for name := range view.NamesOf(nodeID) {
		if record, ok := view.NameRecord(name); ok && !slices.ContainsFunc(record.Announcers, unverified) {
			known.Sum += brief.HashName(seed, []byte(record.Key.Encoded()))
		}
	}
	return known
}

// sequenceNoteOf returns the note with the sequence number that a sidecar has attached to an announcement or
// withdrawal, or nil.
func (s *sidecar) sequenceNoteOf(command *controllerpb.ConfigurationCommand) *slimcppb.Notice {
	if s == nil {
		return nil
	}
	return note.Of(command).GetNotice()
}

// recordNoticeNumber stores the sequence number of an announcement or withdrawal. Call it once all of
// that message is queued to be proposed.
func (st *stream) recordNoticeNumber(notice *slimcppb.Notice) {
	if notice != nil && st.ctx.Err() == nil {
		st.sidecar.ledger.lastReceivedNumber.Store(notice.GetNumber())
		sleep.Wake(st.pending.ready)
	}
}

func (s *sidecar) lastNoticeNumber() uint64 {
	if s == nil {
		return 0
	}
	return s.ledger.lastReceivedNumber.Load()
}

// confirmNotices reports to the sidecar that the log has its announcements and withdrawals up to a
// sequence number. If the outbox is full, the next confirmation covers this one too.
func (p *sessionProposer) confirmNotices(number uint64) {
	if number == 0 || number == p.sidecar.ledger.lastConfirmedNumber {
		return
	}
	if p.outbox.tryOffer(note.NewAckMessage(&slimcppb.SidecarNote{Notice: &slimcppb.Notice{Number: number}}), nil) {
		p.sidecar.ledger.lastConfirmedNumber = number
	}
}

// flagRepeatedAnnouncements sets Replay on each announcement of a name that the state already has for
// the node, if it has a sidecar. With its ledger, a sidecar need not repeat the node's names after
// registering, so the announcement may come from a second application. Apply would mistake it for the
// usual repetition. With the flag, a later withdrawal of the name is first checked against the node's
// route list (protocol N7).
func (p *sessionProposer) flagRepeatedAnnouncements(view *fsm.View, next *batch) {
	if p.sidecar == nil {
		return
	}
	for i, change := range next.changes {
		if !change.GetWithdraw() && view.Announces(p.registration.nodeID, next.names[i]) {
			change.Replay = true
		}
	}
}

// requestRecall attaches the leader's request for the ledger's summary of routes to a request for the
// node's connections, if the node has a sidecar.
func (s *sidecar) requestRecall(call Call, request *controllerpb.ConnectionListRequest) {
	if s == nil || call.Recall == nil || request == nil {
		return
	}
	note.Attach(request, &slimcppb.SidecarNote{RecallRequest: call.Recall})
	if proto.Size(request) > note.MaxListBytes {
		request.Reset()
	}
}
