package liveness

import (
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestDecide(t *testing.T) {
	g := gracePeriods{failover: time.Second, departure: 10 * time.Second, replicaUnreachable: 5 * time.Minute, holdTime: time.Hour}
	absent := func(last fsm.LostSession) *fsm.Node { return &fsm.Node{State: fsm.NodePresent, LastSession: last} }
	var (
		ended       = absent(fsm.LostSession{Reason: slimcppb.LossReason_LOSS_REASON_ENDED})
		draining    = absent(fsm.LostSession{Reason: slimcppb.LossReason_LOSS_REASON_DRAINING})
		unreachable = absent(fsm.LostSession{Reason: slimcppb.LossReason_LOSS_REASON_UNREACHABLE})
		held        = absent(fsm.LostSession{HasSidecar: true})

		xy       = []*fsm.Link{{ID: "x"}, {ID: "y"}}
		working  = linkReport{count: 2, someLinkWorks: true, movable: xy}
		unknown  = linkReport{count: 2, movable: xy}
		halfDown = linkReport{count: 2, someLinkWorks: true, movable: xy, down: xy[:1]}
		down     = linkReport{count: 2, movable: xy, down: xy}
		needed   = linkReport{count: 2, someLinkWorks: true, someWorkingLinkCannotMove: true, movable: xy[:1]}

		lists, sees, lost = siblingReport{answered: true}, siblingReport{answered: true, hasInboundFromNode: true}, siblingReport{answered: true, hasNoConnectionToNode: true}
	)
	for _, c := range []struct {
		name string
		node *fsm.Node
		evidence
		outdated string // This link lacks a route.
		grace    time.Duration
		moves    string
	}{
		{"has left", &fsm.Node{State: fsm.NodeLeaving}, evidence{}, "", 0, ""},
		{"is leaving", &fsm.Node{State: fsm.NodeLeaving, Sessions: []fsm.Session{{}}}, evidence{}, "", leavingTimeout, ""},
		{"ended alone", ended, evidence{links: down}, "", g.departure, ""},
		{"ended beside a sibling", ended, evidence{links: down, hasSibling: true}, "", g.failover, ""},
		{"its replica stops", draining, evidence{links: down, hasSibling: true}, "", g.departure, ""},
		{"reconnecting, a link down", ended, evidence{links: halfDown, hasSibling: true, mayBeReconnecting: true}, "", noLimit, "x"},
		{"reconnecting, its replica stops", draining, evidence{links: halfDown, hasSibling: true, mayBeReconnecting: true}, "", noLimit, ""},
		{"ended, with a link that only it can hold", ended, evidence{links: needed, hasSibling: true}, "", g.replicaUnreachable, "x"},
		{"unreachable and well", unreachable, evidence{links: working, hasSibling: true}, "", g.replicaUnreachable, ""},
		{"unreachable and outdated", unreachable, evidence{links: working, hasSibling: true}, "y", g.replicaUnreachable, "xy"},
		{"unreachable, a link down", unreachable, evidence{links: halfDown, hasSibling: true}, "", 0, ""},
		{"unreachable alone", unreachable, evidence{}, "", g.replicaUnreachable, ""},

		{"cut off with its site", held, evidence{links: halfDown}, "y", g.holdTime, ""},
		{"cut off under an earlier leader", held, evidence{awayBeforeElection: time.Minute}, "", g.holdTime - time.Minute, ""},
		{"cut off and well", held, evidence{links: working, siblingReport: sees}, "", g.holdTime, ""},
		{"cut off and outdated", held, evidence{links: working, siblingReport: sees}, "y", g.holdTime, "y"},
		{"cut off, a link down", held, evidence{links: halfDown, siblingReport: sees}, "", g.holdTime, "x"},
		{"links down, no sibling answers", held, evidence{links: down}, "", g.departure, ""},
		{"links down, a static peer lists it", held, evidence{links: down, siblingReport: lists}, "", g.failover, ""},
		{"links down, but later than its stream", held, evidence{links: down, siblingReport: lists, linkOutlivedStream: true}, "", g.holdTime, "xy"},
		{"links down, a sibling sees it", held, evidence{links: down, siblingReport: sees}, "", g.holdTime, "xy"},
		{"no links, a sibling has lost it", held, evidence{siblingReport: lost}, "", g.failover, ""},
		{"links work, a sibling has lost it", held, evidence{links: working, siblingReport: lost}, "", g.holdTime, ""},
		{"links unknown, a sibling has lost it", held, evidence{links: unknown, siblingReport: lost}, "", g.holdTime, "xy"},
		{"a link down, a sibling has lost it", held, evidence{links: halfDown, siblingReport: lost}, "", g.holdTime, "xy"},
	} {
		c.lacksRoutes = func() bool { return c.outdated != "" }
		c.linksWithWrongRoutes = func() map[string]bool { return map[string]bool{c.outdated: true} }
		got := decide(c.node, g, c.evidence)
		var moves strings.Builder
		for _, link := range got.linksToMove {
			moves.WriteString(link.ID)
		}
		if got.grace != c.grace || moves.String() != c.moves {
			t.Errorf("%s: it departs after %v, and %q move; want %v and %q", c.name, got.grace, &moves, c.grace, c.moves)
		}
	}
	if got := decide(held, gracePeriods{}, evidence{}); got.grace != noLimit || !got.pollSiblings {
		t.Errorf("with a hold of 0: %+v", got)
	}
}

// A node whose replica is lost may be about to return, whatever has become of its links (protocol D3).
func TestWhichFailuresOfANodeWithASidecarAreCorroborated(t *testing.T) {
	const ended, unreachable = slimcppb.LossReason_LOSS_REASON_ENDED, slimcppb.LossReason_LOSS_REASON_UNREACHABLE
	down := linkReport{count: 1, down: []*fsm.Link{{ID: "x"}}}
	lists, lost := siblingReport{answered: true}, siblingReport{answered: true, hasNoConnectionToNode: true}
	for _, c := range []struct {
		name   string
		reason slimcppb.LossReason
		evidence
		want bool
	}{
		{"its stream has ended", ended, evidence{links: down, siblingReport: lists, nodeEnded: true}, true},
		{"the state was restored", ended, evidence{links: down, siblingReport: lists}, false},
		{"its replica is lost", unreachable, evidence{links: down, siblingReport: lists}, false},
		{"its replica is lost, and a sibling has lost it", unreachable, evidence{links: down, siblingReport: lost}, true},
		{"it has no links", ended, evidence{siblingReport: lost}, false},
	} {
		node := &fsm.Node{State: fsm.NodePresent, LastSession: fsm.LostSession{HasSidecar: true, Reason: c.reason}}
		if got := decide(node, gracePeriods{}, c.evidence).failureCorroborated; got != c.want {
			t.Errorf("%s: noticed is %t", c.name, got)
		}
	}
}
