package cluster

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// nameLimitInterval is how often the limit on names follows the fleet.
	nameLimitInterval = 2 * time.Second
	// memoryInterval is how often the voters are asked for their memory.
	memoryInterval = 10 * time.Second
	// assumedReach is how many groups a name is assumed to reach while the fleet is starting.
	assumedReach = 100
)

// keepNameLimit has a leader bound the names by the memory of the smallest voter (protocol A12).
func (r *Replica) keepNameLimit(ctx context.Context, _ uint64) {
	limits, asked := map[string]int64{}, time.Time{} // A voter that does not answer keeps its last limit.
	nodes := 0
	for ok := true; ok; ok = sleep.For(ctx, nameLimitInterval) {
		if time.Since(asked) >= memoryInterval {
			for _, status := range r.survey.these(ctx, r.raft.voters()) {
				if status.BootID != "" {
					limits[status.ReplicaID] = cmp.Or(status.memoryLimit, math.MaxInt64)
				}
			}
			asked = time.Now()
		}
		view, before := r.store.View(), nodes
		old, _ := view.NameLimit()
		memory := int64(math.MaxInt64)
		for _, voter := range r.raft.voters() {
			// One that has never answered this leader may be the smallest, and have been killed for that.
			memory = min(memory, cmp.Or(limits[voter.ReplicaID], old.GetMemoryBytes(), math.MaxInt64))
		}
		nodes = 0
		for group := range view.Groups() {
			nodes += group.Present
		}
		if limit := nameLimit(view, memory, nodes, nodes > before+before/50); view.ActiveSchema() >= fsm.WitnessSchema && differs(limit, old) {
			command := &slimcppb.Command{Schema: fsm.WitnessSchema, Payload: &slimcppb.Command_NameLimit{NameLimit: limit}}
			_ = r.leader.decide(ctx, command) // The next turn tries again.
		}
	}
}

// nameLimit returns the limit that fits a fleet now.
//
// A name costs more with each group that has a route to it, and no route is taken away later. When 100
// groups start together, the first few must not fill the memory with names that look cheap. So the limit
// begins at half of what 100 groups could hold. While few nodes arrive, it stays a half above the names
// that there are.
//
// The budget is cautious. The names that a fleet has when it gets its first limit have shown that they
// fit, so the limit never falls below a tenth more than these.
func nameLimit(view *fsm.View, memory int64, nodes int, arriving bool) *slimcppb.NameLimit {
	if memory == math.MaxInt64 {
		return &slimcppb.NameLimit{}
	}
	old, names := view.NameLimit()
	capacity, next := budget.Names(memory, nodes, view.ReachOfNames()), names+names/2
	if arriving && old != nil {
		next = min(next, int(old.GetAllowed()))
	}
	allowed := uint64(min(capacity, max(budget.Names(memory, nodes, assumedReach)/2, next)))
	floor := old.GetFloor()
	if old == nil {
		floor = uint64(names + names/10)
	}
	return &slimcppb.NameLimit{Capacity: uint64(capacity), Allowed: max(allowed, floor), Floor: floor, MemoryBytes: memory}
}

// differs reports whether a new limit is worth an entry in the log.
func differs(limit, old *slimcppb.NameLimit) bool {
	far := func(a, b uint64) bool { return max(a, b)-min(a, b) > b/20 }
	raised := limit.GetAllowed() == limit.GetCapacity() && old.GetAllowed() < old.GetCapacity() // The last step may be small.
	return far(limit.GetCapacity(), old.GetCapacity()) || far(limit.GetAllowed(), old.GetAllowed()) || raised
}
