package channels

import (
	"strconv"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
)

func TestEndedChannelIsRememberedWhileItIsAskedAbout(t *testing.T) {
	set := newRecentNames()
	routed, idle := fsm.Name{C0: "routed"}, fsm.Name{C0: "idle"}
	set.add(routed)
	set.add(idle)
	for i := range 3 * minRememberedNames {
		set.add(fsm.Name{C2: strconv.Itoa(i)})
		if i%1000 == 0 && !set.has(routed) {
			t.Fatalf("the channel with routes is forgotten after %d others", i)
		}
	}
	if size := len(set.newerHashes) + len(set.olderHashes); set.has(idle) || size > 2*minRememberedNames {
		t.Errorf("the set has %d names, and the idle one: %t", size, set.has(idle))
	}
	if set.remove(routed); set.has(routed) {
		t.Error("a name that was removed is still there")
	}
}
