package siblings

import (
	"reflect"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

func TestANameThatChangedDuringThePollIsNoFault(t *testing.T) {
	name, offers := instance("x", 1), newGroupOffers("a")
	offers.add("a/2", []*controllerpb.RouteEntry{route(name, "app")})
	offers.add("a/3", nil)
	for settled, want := range map[bool]int{true: 1, false: 0} {
		f := offers.findFaults(fsm.New().View(), func(fsm.Name) bool { return settled }, "a/1", []*controllerpb.RouteEntry{route(name, "3")})
		if len(f.missing) != want || len(f.stale) != want {
			t.Errorf("settled: %t: missing %v, stale %v", settled, f.missing, f.stale)
		}
	}
}

func TestOnlyWhatBothReadingsShowIsAFault(t *testing.T) {
	x, y := instance("x", 1), instance("y", 1)
	first := &nodeFaults{missing: faultyRoutes{x: {"a/2"}}, stale: faultyRoutes{y: {"a/2"}}}
	second := &nodeFaults{missing: faultyRoutes{x: {"a/2", "a/3"}, y: {"a/2"}}, stale: faultyRoutes{y: {"a/3"}}}
	if got, want := second.keepIfSeenBefore(first), (&nodeFaults{missing: faultyRoutes{x: {"a/2"}}, stale: faultyRoutes{}}); !reflect.DeepEqual(got, want) {
		t.Errorf("the faults are %v, want %v", got, want)
	}
}
