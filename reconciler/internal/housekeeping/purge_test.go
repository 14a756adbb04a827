package housekeeping

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster"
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
	seen := map[retentionKey]time.Time{{revision: 1}: time.Now()}
	if New(Options{}).findPurgeable(fsm.New().View(), seen, time.Second); len(seen) > 0 {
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
		log := withTombstones(t, "org", tombstones)
		runtime.ReadMemStats(&before)
		purgeAll(t, log)
		runtime.ReadMemStats(&after)
	})
	return int(after.TotalAlloc-before.TotalAlloc) / tombstones
}

func TestTombstonesOfLongNamesArePurged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		purgeAll(t, withTombstones(t, strings.Repeat("x", 1024), purgeLimit))
	})
}

func withTombstones(t *testing.T, organisation string, count int) *statetest.Log {
	log, _ := statetest.NewLinked(t, &slimcppb.Graces{TombstoneMs: 60_000})
	ended := &slimcppb.Announce{Session: statetest.Session("b/z"), Sequence: 3}
	for i := range count {
		name := fsm.Name{C0: organisation, C1: "ns", C2: fmt.Sprint(i), ID: fsm.NoInstance}.Proto()
		ended.Changes = append(ended.Changes, &slimcppb.NameChange{Name: name}, &slimcppb.NameChange{Name: name, Withdraw: true})
	}
	log.MustApply(ended)
	if made := len(slices.Collect(log.View().Tombstones())); made != count {
		t.Fatalf("there are %d tombstones, want %d", made, count)
	}
	return log
}

// purgeAll runs the purge against a log that refuses large commands, as a replica does.
func purgeAll(t *testing.T, log *statetest.Log) {
	propose := func(ctx context.Context, command *slimcppb.Command) (fsm.Result, error) {
		if proto.Size(command) > cluster.MaxCommandBytes {
			return fsm.Result{}, cluster.ErrTooLarge
		}
		return log.Propose(ctx, command)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*confirmTimeout)
	defer cancel()
	New(Options{Store: log.Store, Propose: propose, Logger: hclog.NewNullLogger()}).runPurge(ctx)
	if left := len(slices.Collect(log.View().Tombstones())); left > 0 {
		t.Errorf("%d tombstones are left", left)
	}
}
