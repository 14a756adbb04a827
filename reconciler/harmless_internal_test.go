package reconciler

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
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
			log.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: fsm.WitnessSchema}}})
			session := fsm.SessionName{ReplicaID: "r", BootID: "b", Counter: 1}
			log.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{Session: session.Proto(), Group: "hub", Node: "n"}}})
			l := newLeadership(Options{Store: log.store, Nodes: deaf{}}, rerouteTerm)
			defer l.links.ShutDown()
			defer l.routes.ShutDown()
			defer l.timers.ShutDown()
			services := map[string]bool{}
			for i := range 2 * maxHarmless { // A hub has these over many links.
				services[fmt.Sprint("o/n/s", i)] = true
			}
			l.harmless.services["hub/n"] = services
			l.wake(test.changes, l.view())
			wait(2 * serviceWatchDelay)
			if got := l.timers.Len(); got != test.reviews {
				t.Errorf("%s: %d reviews, want %d", name, got, test.reviews)
			}
		})
	}
}
