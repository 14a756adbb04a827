package housekeeping

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

func TestLimitOfDepartedNodes(t *testing.T) {
	nodes, now := []*fsm.Node{{ID: "present", State: fsm.NodePresent}}, time.Now()
	for age := range maxDeparted + 1 {
		nodes = append(nodes, &fsm.Node{ID: fmt.Sprint(age), State: fsm.NodeDeparted, LastSession: fsm.LostSession{At: now.Add(-time.Duration(age))}})
	}
	if expired := expiredNodes(slices.Values(nodes), 0); !slices.Equal(expired, []string{fmt.Sprint(maxDeparted)}) {
		t.Errorf("forgotten: %v", expired)
	}
}

func TestADrainedNodeOutlivesTheRetention(t *testing.T) {
	old := fsm.LostSession{At: time.Now().Add(-2 * time.Hour)}
	nodes := []*fsm.Node{
		{ID: "old", State: fsm.NodeDeparted, LastSession: old},
		{ID: "drained", State: fsm.NodeDeparted, LastSession: old, DrainedAt: old.At},
		{ID: "recent", State: fsm.NodeDeparted, LastSession: fsm.LostSession{At: time.Now()}},
	}
	if expired := expiredNodes(slices.Values(nodes), time.Hour); !slices.Equal(expired, []string{"old"}) {
		t.Errorf("forgotten: %v", expired)
	}
}

// Otherwise the leader's heap would grow with each name that ends.
func TestThePurgeForgetsTombstonesThatAreGone(t *testing.T) {
	seen := map[tombstoneID]time.Time{{nodeID: "a/n1"}: time.Now()}
	if New(Options{}).purgeable(fsm.New().View(), seen, time.Second); len(seen) > 0 {
		t.Errorf("it remembers %v", seen)
	}
}
