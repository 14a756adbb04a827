package housekeeping

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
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
	seen := map[removal]time.Time{{revision: 1}: time.Now()}
	if New(Options{}).purgeable(fsm.New().View(), seen, time.Second); len(seen) > 0 {
		t.Errorf("it remembers %v", seen)
	}
}

// Otherwise a leader that has once fallen behind would purge ever more slowly, until its memory is full.
func TestABacklogDoesNotRaiseTheCostOfATombstone(t *testing.T) {
	few, many := bytesToPurgeEach(t, 2*purgeLimit), bytesToPurgeEach(t, 30*purgeLimit)
	if many > few*3/2 {
		t.Errorf("a tombstone costs %d bytes among few, and %d among many", few, many)
	}
}

func bytesToPurgeEach(t *testing.T, tombstones int) int {
	var before, after runtime.MemStats
	synctest.Test(t, func(t *testing.T) {
		log, _ := statetest.Linked(t, &slimcppb.Graces{TombstoneMs: 60_000})
		ended := &slimcppb.Announce{Session: statetest.Session("b/z"), Sequence: 3}
		for i := range tombstones {
			name := fsm.Name{C0: "org", C1: "ns", C2: fmt.Sprint(i), ID: fsm.NoInstance}.Proto()
			ended.Changes = append(ended.Changes, &slimcppb.NameChange{Name: name}, &slimcppb.NameChange{Name: name, Withdraw: true})
		}
		log.Do(ended)
		count := func() int { return len(slices.Collect(log.View().Tombstones())) }
		if count() != tombstones {
			t.Fatalf("there are %d tombstones, want %d", count(), tombstones)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*confirmLimit)
		defer cancel()
		runtime.ReadMemStats(&before)
		New(Options{Store: log.Store, Propose: log.Propose}).purge(ctx)
		runtime.ReadMemStats(&after)
		if count() > 0 {
			t.Errorf("%d tombstones are left", count())
		}
	})
	return int(after.TotalAlloc-before.TotalAlloc) / tombstones
}
