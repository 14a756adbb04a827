package reconciler

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// withSource plays a test on a driver without a node, for the source of a link that stands. The
// source has two siblings, and routes timerName over the link.
func withSource(t *testing.T, play func(t *testing.T, d *driver, view *fsm.View, link *fsm.Link)) {
	synctest.Test(t, func(t *testing.T) {
		log := &lone{t: t, store: failingPair(t, "n1")}
		link := log.acknowledge(time.Now())
		for _, id := range []string{"x", "y"} {
			log.register(time.Now(), link.SourceGroup, id)
		}
		log.announce(time.Now(), log.register(time.Now(), link.DestGroup, "z"))
		source, _ := log.store.View().Node(link.SourceNode)
		session, _ := source.CommandSession()
		log.apply(time.Now(), &slimcppb.Command{Term: rerouteTerm, Payload: &slimcppb.Command_Observed{Observed: &slimcppb.Observed{
			NodeId: source.ID, Session: session.Name.Proto(),
			Links: []*slimcppb.LinkObservation{{LinkId: link.ID, Revision: link.SourceRevision, Seen: &slimcppb.LinkObservation_Up{Up: "z"}}},
		}}})
		l, stop := log.lead()
		defer stop()
		wait(time.Second)
		view := log.store.View()
		link, _ = view.Link(link.ID)
		play(t, newDriver(l, source, session, view), view, link)
	})
}

func TestDialWithCredentialsSetsNoNameThatTheNodeHasYetToRelease(t *testing.T) {
	withSource(t, func(t *testing.T, d *driver, view *fsm.View, link *fsm.Link) {
		want := func(count int, when string) {
			if routes := d.routes.routesSentWithDial(view, link); len(routes) != count {
				t.Errorf("%s the dial has the routes %v", when, routes)
			}
		}
		want(1, "at first")
		d.mirror.GetOrAddLink("other").Routes[timerName.Key()] = mirror.Route{}
		want(0, "with the name over another link")
		d.recordLostRoutes("other", maps.Keys(d.mirror.GetOrAddLink("other").Routes))
		d.mirror.RemoveLink("other")
		want(0, "before the loss of that link is reported")
		d.routes.onWithdrawal(timerName.Key())
		want(1, "after the report")
	})
}

func TestReportOfALossDoesNotCountForTheNextConnection(t *testing.T) {
	withSource(t, func(t *testing.T, d *driver, view *fsm.View, link *fsm.Link) {
		d.slot.Execute(slot.Send(slot.Request{})) // No call goes out, so the slot stays taken.
		d.mirror.GetOrAddLink(link.ID).Number = 1
		d.mirror.RecordLossReport(link.ID)
		for number, want := range map[uint64]bool{1: true, 2: false} {
			listed := &mirror.Link{Number: number}
			if d.lists.recordEndedLinks(view, map[string]*mirror.Link{link.ID: listed}); listed.LossReportedAt.IsZero() == want {
				t.Errorf("the loss of connection %d counts as reported: %v", number, !want)
			}
		}
	})
}

func TestRoutesBesideADeadPodGoAsAFullStateOnlyIfItHasThemAll(t *testing.T) {
	withSource(t, func(t *testing.T, d *driver, view *fsm.View, link *fsm.Link) {
		sibling, _ := view.Node(fsm.NodeID(link.SourceGroup, "x"))
		session, _ := sibling.CommandSession()
		(&lone{t: t, store: d.l.Store}).apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{
			Session: session.Name.Proto(), Reason: slimcppb.LossReason_LOSS_REASON_ENDED,
		}}})
		wait(time.Second)
		var routes []mirror.Key
		for i := range 5000 {
			long := strings.Repeat("x", 250)
			routes = append(routes, mirror.Key{LinkID: link.ID, Name: fsm.Name{C0: long, C1: long, C2: fmt.Sprint(long, i)}.Key()})
		}
		held := d.mirror.GetOrAddLink(link.ID)
		held.Routes[routes[0].Name] = mirror.Route{}
		for name, c := range map[string]struct {
			deletes, sets []mirror.Key
			want          bool
		}{"a few": {nil, routes[1:3], true}, "too many": {nil, routes[1:], false}, "one set again": {routes[:1], routes[:2], false}} {
			cut := d.routes.encodeFullState(func(string, *mirror.Link) bool { return true }, c.deletes, c.sets).omittedRouteCount
			if got := d.routes.needsFullStateForDeadPeer(routeChanges{deletes: c.deletes, sets: c.sets}) && cut == 0; got != c.want {
				t.Errorf("%s: a full state is sent: %t", name, got)
			}
		}
	})
}

func TestRoutesAreWithdrawnInCommandsOfBoundedSize(t *testing.T) {
	withSource(t, func(t *testing.T, d *driver, view *fsm.View, link *fsm.Link) {
		for i := range push.MaxRoutes + 1 {
			d.mirror.GetOrAddLink(link.ID).Routes[fsm.Name{C0: "org", C1: "ns", C2: fmt.Sprint(i)}.Key()] = mirror.Route{}
		}
		if count := len(d.links.routesToDeleteFirst(view, []string{link.ID}).deletes); count != push.MaxRoutes {
			t.Errorf("%d routes in one command", count)
		}
	})
}
