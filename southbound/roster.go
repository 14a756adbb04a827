package southbound

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// replicaListInterval is how often a replica checks whether its sidecars need a new list of replicas.
const replicaListInterval = 500 * time.Millisecond

// Roster stores the status reports of sidecars, and lists the replicas (protocol H9). Its methods must not block.
type Roster interface {
	// SetReport stores the report of a session's sidecar. It is called with nil when the session has ended.
	SetReport(counter uint64, report *slimcppb.SidecarReport)
	// Replicas returns the list of replicas for sidecars, or nil if there is none.
	Replicas() *slimcppb.ReplicaList
}

// rosterEntry has the reports from a stream's sidecar, and the list of replicas that it was sent.
// Service.mu guards it.
type rosterEntry struct {
	// report is the sidecar's status report.
	report          *slimcppb.SidecarReport
	sentReplicaList *slimcppb.ReplicaList
	// traffic is the latest traffic report. It is kept in case the stream gets a new session, which the
	// sidecar does not notice.
	traffic *slimcppb.TrafficReport
}

// rosterState is the service's Roster, with the state for sending its list of replicas to the sidecars.
type rosterState struct {
	Roster
	// replicaList is the latest list of replicas. It is replaced only by one that differs, so pointers can be compared.
	replicaList *slimcppb.ReplicaList
	// sendPending is true if some sidecar may lack the latest list.
	sendPending atomic.Bool
}

// connectRoster starts passing the sidecars' reports to a roster, and its lists of replicas to the
// sidecars. It does nothing for a nil roster.
func (s *Service) connectRoster(roster Roster) {
	if roster == nil {
		return
	}
	s.roster = &rosterState{Roster: roster}
	s.Observe(&Hooks{Ready: s.enterInRoster, Ended: func(_ string, session fsm.SessionName) { roster.SetReport(session.Counter, nil) }})
	s.running.Go(func() { s.sendReplicaLists(s.background) })
}

func (s *Service) enterInRoster(_ string, session fsm.SessionName) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if st := s.callableSessions[session]; st != nil && st.sidecar != nil {
		s.roster.SetReport(session.Counter, note.BoundedReport(st.registration.rosterEntry.report))
		st.publishTraffic()
		s.roster.sendPending.Store(true)
	}
}

// handleReport stores a status report that a sidecar sends after its registration.
func (st *stream) handleReport(report *slimcppb.SidecarReport) {
	s := st.service
	s.mu.Lock()
	defer s.mu.Unlock()
	st.registration.rosterEntry.report = note.BoundedReport(report)
	if s.roster != nil && s.callableSessions[st.currentSession] == st {
		s.roster.SetReport(st.currentSession.Counter, st.registration.rosterEntry.report)
	}
}

// sendReplicaLists sends the list of replicas to each sidecar that lacks it, until the context ends.
//
// A sidecar gets none until this replica has applied its registration. This replica's Raft membership
// is then at least as new as any list that the sidecar had before, so a lagging replica cannot make the
// sidecar forget a new member.
func (s *Service) sendReplicaLists(ctx context.Context) {
	link := s.roster
	sleep.EveryAligned(ctx, replicaListInterval, func() {
		view := s.store.View() // Read the view before the list of replicas, so that the list is at least as new as the view.
		list, sendPending := link.Replicas(), link.sendPending.Swap(false)
		if !proto.Equal(list, link.replicaList) {
			link.replicaList, sendPending = list, true
		}
		if !sendPending || list == nil {
			return
		}
		message := note.NewAckMessage(&slimcppb.SidecarNote{Replicas: link.replicaList})
		s.mu.Lock()
		defer s.mu.Unlock()
		for session, st := range s.callableSessions {
			entry := &st.registration.rosterEntry
			if st.sidecar == nil || entry.sentReplicaList == link.replicaList {
				continue
			}
			if _, registered := view.SessionNode(session); registered && st.outbox.tryOffer(message, nil) {
				entry.sentReplicaList = link.replicaList
			} else {
				link.sendPending.Store(true)
			}
		}
	})
}
