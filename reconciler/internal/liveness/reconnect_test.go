package liveness

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
)

func TestWhichNodesMayBeReconnecting(t *testing.T) {
	const ended, unreachable = slimcppb.LossReason_LOSS_REASON_ENDED, slimcppb.LossReason_LOSS_REASON_UNREACHABLE
	synctest.Test(t, func(t *testing.T) {
		tracker := New(Options{CheckAfter: func(string, time.Duration) {}})
		for _, c := range []struct {
			name                     string
			reason                   slimcppb.LossReason
			sidecarReportedEnd, want bool
		}{
			{"its stream has ended", ended, false, true},
			{"its sidecar has reported its end", ended, true, false},
			{"its replica is unreachable", unreachable, false, false},
		} {
			node := &fsm.Node{State: fsm.NodePresent, LastSession: fsm.LostSession{Reason: c.reason}}
			away := absence{since: time.Now(), sidecarReportedEnd: c.sidecarReportedEnd}
			if got := tracker.mayBeReconnecting(node, away, linkReport{acceptedAndUp: []*fsm.Link{{ID: "x"}}}); got != c.want {
				t.Errorf("%s: it may be reconnecting: %t", c.name, got)
			}
		}
	})
}

func TestNeighboursArePolledInTurnAndOneThatFailsShowsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var polled []string
		lookUp := func(id string) (Lister, bool) {
			polled = append(polled, id)
			return Lister{ListConnections: func(done func([]*controllerpb.ConnectionEntry, error)) { done(nil, context.DeadlineExceeded) }}, true
		}
		tracker := New(Options{CheckAfter: func(string, time.Duration) {}, Evidence: EvidenceSources{LookUpLister: lookUp}})
		view, node := statetest.New(t, nil).View(), &fsm.Node{ID: "b/n"}
		tracker.absences[node.ID] = absence{since: time.Now()}
		for range 3 {
			<-time.After(reconnectPollInterval)
			tracker.pollNeighbour(view, node, tracker.absences[node.ID], []*fsm.Link{{ID: "x", SourceNode: "a/n"}, {ID: "y", SourceNode: "c/n"}})
		}
		if want := []string{"a/n", "c/n", "a/n"}; !slices.Equal(polled, want) {
			t.Errorf("%q are polled, want %q", polled, want)
		}
		if tracker.absences[node.ID].neighbourPoll.linkIsGone {
			t.Error("a poll without an answer counts against the node")
		}
	})
}
