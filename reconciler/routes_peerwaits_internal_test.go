package reconciler

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
)

// withSidecarSource is withSource for a node that may get bulk steps.
func withSidecarSource(t *testing.T, play func(t *testing.T, d *driver, log *lone, link *fsm.Link)) {
	withSource(t, func(t *testing.T, d *driver, _ *fsm.View, link *fsm.Link) {
		log := &lone{t: t, store: d.l.Store}
		log.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{
			Session: &slimcppb.SessionName{ReplicaId: "cp", BootId: "held", Counter: 1}, Group: d.group, Node: "n1", Held: true, Resumed: true,
		}}})
		wait(time.Second)
		d.mirror.GetOrAddLink(link.ID).Outgoing = true
		play(t, d, log, link)
	})
}

// numberedRoutes returns routes whose names have a text in each of their components.
func numberedRoutes(linkID, text string, count int) (routes []mirror.Key) {
	for i := range count {
		routes = append(routes, mirror.Key{LinkID: linkID, Name: fsm.Name{C0: text, C1: text, C2: fmt.Sprint(text, i)}.Key()})
	}
	return routes
}

func TestWhatRulesOutAFullSync(t *testing.T) {
	for name, change := range map[string]func(*mirror.Mirror, *routeChanges){
		"the changes are too few":     func(_ *mirror.Mirror, c *routeChanges) { c.sets = c.sets[1:] },
		"the routes are only assumed": func(m *mirror.Mirror, _ *routeChanges) { m.RoutesAreGuessed = true },
		"the node accepts a link":     func(m *mirror.Mirror, _ *routeChanges) { m.GetOrAddLink("accepted") },
		"a link has two connections":  func(m *mirror.Mirror, c *routeChanges) { m.GetOrAddLink(c.sets[0].LinkID).HasTwoConnections = true },
		"a route is set again": func(m *mirror.Mirror, c *routeChanges) {
			m.GetOrAddLink(c.sets[0].LinkID).Routes[c.sets[0].Name] = mirror.Route{}
			c.deletes = c.sets[:1]
		},
		"the routes exceed one message": func(_ *mirror.Mirror, c *routeChanges) {
			c.sets = numberedRoutes(c.sets[0].LinkID, strings.Repeat("x", 250), 5000)
		},
	} {
		withSidecarSource(t, func(t *testing.T, d *driver, _ *lone, link *fsm.Link) {
			c := routeChanges{sets: numberedRoutes(link.ID, "x", minFullSyncChanges)}
			if !d.routes.shouldSendAsFullState(d.l.view(), c) {
				t.Fatalf("%d new routes are no bulk step", minFullSyncChanges)
			}
			if change(d.mirror, &c); d.routes.shouldSendAsFullState(d.l.view(), c) {
				t.Errorf("there is a bulk step although %s", name)
			}
		})
	}
}

func TestNamesAreComparedAgainIfTheirFullStateFindsNoQuota(t *testing.T) {
	withSidecarSource(t, func(t *testing.T, d *driver, _ *lone, link *fsm.Link) {
		view := d.l.view()
		node, _ := view.Node(d.id)
		d.routes.openBatch(view, node, view.ForwardingLinks(d.id))
		d.l.memoryLimiter.Acquire(resync.PermitKey{NodeID: "large"}, resync.RankOnDemand, resync.MemoryBudget(view))
		d.l.memoryLimiter.Acquire(resync.PermitKey{NodeID: "waiting"}, resync.RankOnDemand, resync.MemoryBudget(view))
		d.slot.Execute(d.routes.sendDeltasOrFullState(slot.Routes, routeChanges{sets: numberedRoutes(link.ID, "x", 10_000), asFullState: true}, nil))
		if _, all := d.routes.batch.DirtyCount(); !all {
			t.Error("the names are not marked")
		}
	})
}

// The names are compared twice, and the registry of channels names the other node only the first time.
func TestAStepThatIsTooSmallForAFullSyncStillAsksOthersAboutACircle(t *testing.T) {
	withSidecarSource(t, func(t *testing.T, d *driver, log *lone, link *fsm.Link) {
		data := fsm.Name{C0: "org", C1: "ns", C2: "room", ID: fsm.InstanceID{1}}
		control := fsm.Name{C0: "org", C1: "ns", C2: "room", ID: fsm.InstanceID{2}}
		for _, member := range []string{"first", "second"} {
			log.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: &slimcppb.Announce{
				Session: log.register(time.Now(), d.group, member), Sequence: 1,
				Changes: []*slimcppb.NameChange{{Name: data.Proto()}, {Name: control.Proto()}},
			}}})
		}
		wait(time.Second)
		view := d.l.view()
		node, _ := view.Node(d.id)
		other, _ := view.Node(link.DestNode)
		d.l.channels.EvaluateUndeletableRoute(view, data, other, link)
		d.mirror.RecordRefusedDeletion(mirror.Key{LinkID: link.ID, Name: data.Key()})
		for _, route := range numberedRoutes(link.ID, "ended", minFullSyncChanges/2) {
			d.mirror.GetOrAddLink(link.ID).Routes[route.Name] = mirror.Route{}
		}
		d.routes.batch.MarkAllDirty()
		d.routes.openBatch(view, node, view.ForwardingLinks(d.id))
		if next := d.routes.nextStep(view, node, view.ForwardingLinks(d.id)); next.asFullState || !slices.Contains(next.rechecks.nodesToRecheck, other.ID) {
			t.Errorf("a bulk step: %t; it asks %v, want %s", next.asFullState, next.rechecks.nodesToRecheck, other.ID)
		}
	})
}

func TestAShortAnswerStillShowsThatALinkHasEnded(t *testing.T) {
	ended, kept := mirror.Key{LinkID: "ended", Name: timerName.Key()}, mirror.Key{LinkID: "kept", Name: timerName.Key()}
	short := southbound.Answer{AllRoutesDone: true, Ack: &controllerpb.ConfigurationCommandAck{
		ConnectionsStatus: []*controllerpb.ConnectionAck{{LinkId: "ended"}, {LinkId: "kept", Success: true}},
	}}
	answer := answerToDeletions(short, []mirror.Key{ended, kept})
	if acks := routeAcks(answer.Ack); answer.AllRoutesDone || !isConnectionMissing(acks[ended].GetErrorMsg()) || !acks[kept].GetSuccess() {
		t.Errorf("all are done: %t; the answer is %v", answer.AllRoutesDone, answer.Ack)
	}
}
