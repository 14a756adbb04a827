package reconciler

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The report of the first loss never comes. The link heals under its id, and is lost again.
func TestSecondLossOfALinkIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &lone{t: t, store: fsm.New()}
		log.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: fsm.SchemaVersion}}})
		for _, id := range []string{"1", "2", "3"} {
			log.register(time.Now(), "a", id)
		}
		l, stop := log.lead()
		defer stop()
		wait(time.Second)
		view := log.store.View()
		node, _ := view.Node("a/1")
		d := &driver{l: l, id: node.ID, group: node.Group, mirror: newMirror(), ended: map[string]*endedLink{}}
		d.mirror.link("link")
		name := markedName{key: fsm.Name{C0: "org", C1: "ns", C2: "x"}.Key()}
		for loss := 1; loss <= 2; loss++ {
			d.noteEnded("link", slices.Values([]fsm.NameKey{name.key}))
			if left := d.ownWait(&comparison{view: view, node: node, hasPeers: true}, name).left; left != keepaliveLimit {
				t.Errorf("after loss %d the name waits for %v, want %v", loss, left, keepaliveLimit)
			}
			wait(time.Hour)
		}
	})
}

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
			if routes := d.routesOfDial(view, link); len(routes) != count {
				t.Errorf("%s the dial has the routes %v", when, routes)
			}
		}
		want(1, "at first")
		d.mirror.link("other").routes[timerName.Key()] = heldRoute{}
		want(0, "with the name over another link")
		d.noteEnded("other", maps.Keys(d.mirror.link("other").routes))
		delete(d.mirror.links, "other")
		want(0, "before the loss of that link is reported")
		d.forget(timerName.Key())
		want(1, "after the report")
	})
}

func TestReportOfALossDoesNotCountForTheNextConnection(t *testing.T) {
	withSource(t, func(t *testing.T, d *driver, view *fsm.View, link *fsm.Link) {
		d.flight = &flight{since: time.Now()}
		d.mirror.link(link.ID).number = 1
		d.mirror.noteReported(link.ID)
		for number, want := range map[uint64]bool{1: true, 2: false} {
			listed := &heldLink{connection: connection{number: number}}
			if d.noteEndedLinks(view, map[string]*heldLink{link.ID: listed}); listed.reported.IsZero() == want {
				t.Errorf("the loss of connection %d counts as reported: %v", number, !want)
			}
		}
	})
}

// A link keeps its id when its source moves to a sibling and back.
func TestEachConnectionOfALinkIsKeptForItsFarEnd(t *testing.T) {
	withSource(t, func(t *testing.T, d *driver, view *fsm.View, link *fsm.Link) {
		for closing := 1; closing <= 2; closing++ {
			d.mirror.link(link.ID)
			d.l.releases.plans.Store(link.DestGroup, groupPlan{kept: map[string]bool{link.ID: true}})
			if left := d.farEndWait(view, []string{link.ID}); left != briefLimit {
				t.Errorf("connection %d is kept for %v, want %v", closing, left, briefLimit)
			}
			d.linksDeleted([]string{link.ID}, map[string]*controllerpb.ConnectionAck{link.ID: {Success: true}})
			wait(5 * time.Second)
		}
	})
}
