package reconciler

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/undeletable"
)

func TestOnlyChangesOfTheirServicesHaveHarmlessRoutesReviewed(t *testing.T) {
	own, other := fsm.Name{C0: "o", C1: "n", C2: "s0"}, fsm.Name{C0: "o", C1: "n", C2: "other"}
	for name, test := range map[string]struct {
		changes fsm.Changes
		reviews int
	}{
		"an instance comes":            {fsm.Changes{Names: []fsm.NameChange{{Name: own}}}, 1},
		"its instances get other ways": {fsm.Changes{Services: []fsm.Name{own}}, 1},
		"another service changes":      {fsm.Changes{Names: []fsm.NameChange{{Name: other}}, Services: []fsm.Name{other}}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			log := &lone{t: t, store: fsm.New()}
			log.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: fsm.SchemaVersion}}})
			session := fsm.SessionName{ReplicaID: "r", BootID: "b", Counter: 1}
			log.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{Session: session.Proto(), Group: "hub", Node: "n"}}})
			l := newLeadership(Options{Store: log.store, Nodes: deaf{}}, rerouteTerm)
			defer l.linkQueue.ShutDown()
			defer l.routeQueue.ShutDown()
			defer l.timers.ShutDown()
			services := map[string]bool{}
			for i := range 2 * undeletable.MaxHarmlessRoutes { // A hub has these over many links.
				services[fmt.Sprint("o/n/s", i)] = true
			}
			l.harmlessRouteWatch.servicesByNode["hub/n"] = services
			l.notifyComponents(test.changes, l.view())
			wait(2 * serviceWatchDelay)
			if got := l.timers.Len(); got != test.reviews {
				t.Errorf("%s: %d reviews, want %d", name, got, test.reviews)
			}
		})
	}
}

// withIdleLeadership plays with the driver of a node, whose timers fire into a queue that nothing reads.
func withIdleLeadership(t *testing.T, play func(t *testing.T, l *leadership, d *driver)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := newLeadership(Options{Store: failingPair(t, "n1"), Nodes: deaf{}, Logger: hclog.NewNullLogger()}, rerouteTerm)
		defer l.shutDownQueues()
		node, _ := l.view().Node("a/n1")
		session, _ := node.CommandSession()
		play(t, l, newDriver(l, node, session, l.view()))
	})
}

func TestServiceWatchMissesNoChangeThatCameAfterItsView(t *testing.T) {
	for ahead, want := range []int{0, 1} {
		withIdleLeadership(t, func(t *testing.T, l *leadership, d *driver) {
			l.routingChangeIndex.Store(l.view().Index() + uint64(ahead))
			l.watchServices(l.unprovenDeletionWatch, d.id, l.view(), []fsm.NameKey{timerName.Key()})
			if wait(2 * serviceWatchDelay); l.timers.Len() != want {
				t.Errorf("%d reviews after %d later changes, want %d", l.timers.Len(), ahead, want)
			}
		})
	}
}

func TestServiceWatchKeepsTheServicesOfEarlierSteps(t *testing.T) {
	withIdleLeadership(t, func(t *testing.T, l *leadership, d *driver) {
		for _, name := range []fsm.Name{timerName, {C0: "other"}} {
			l.watchServices(l.harmlessRouteWatch, d.id, l.view(), []fsm.NameKey{name.Key()})
		}
		l.followServices(l.view(), fsm.Changes{Services: []fsm.Name{timerName}})
		if wait(2 * serviceWatchDelay); l.timers.Len() != 1 {
			t.Errorf("%d reviews, want 1", l.timers.Len())
		}
	})
}

func TestServiceWatchKeepsNothingOfANodeThatIsGone(t *testing.T) {
	withIdleLeadership(t, func(t *testing.T, l *leadership, d *driver) {
		d.id = "a/gone"
		l.watchServices(l.unprovenDeletionWatch, d.id, l.view(), []fsm.NameKey{timerName.Key()})
		l.followServices(l.view(), fsm.Changes{Services: []fsm.Name{{C0: "other"}}})
		if len(l.unprovenDeletionWatch.servicesByNode) > 0 {
			t.Errorf("it still watches %v", l.unprovenDeletionWatch.servicesByNode)
		}
	})
}

func TestUnprovenDeletionCostsNoListOnceItsConnectionHasEnded(t *testing.T) {
	for _, isConnected := range []bool{true, false} {
		withIdleLeadership(t, func(t *testing.T, l *leadership, d *driver) {
			route := mirror.Key{LinkID: "removed", Name: timerName.Key()} // Any route over such a link misleads.
			if isConnected {
				d.mirror.GetOrAddLink(route.LinkID)
			}
			d.routes.verifyInheritedDeletion(l.view(), route)
			d.routes.onUnprovenDeletionTimer()
			if due, _ := d.readSchedule.PopDue(time.Now().Add(inheritedListDelay)); (len(due) > 0) != isConnected {
				t.Errorf("the connection stands: %t; lists are planned for %v", isConnected, due)
			}
		})
	}
}
