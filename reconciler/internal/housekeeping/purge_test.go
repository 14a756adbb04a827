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
