//go:build disks

package disks_test

import (
	"context"

	"github.com/slim-cp/slim-cp/test/disks/internal/judge"
	"github.com/slim-cp/slim-cp/test/disks/internal/volatile"
	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

// changesPerRound is how many changes are made unless the power goes first. Each takes two syncs.
const changesPerRound = 10

// afterFailedMetaPage returns an aim that fails the sync of a meta page, and cuts the power at the next.
func afterFailedMetaPage() func(*power, *machine, syncs.Call) fate {
	next := failSync
	return func(p *power, m *machine, call syncs.Call) (decided fate) {
		if p.syncsMetaPage(m, call) {
			decided, next = next, cutPower
		}
		return decided
	}
}

// drawFailedSync returns a cut that follows a failed sync among ordinary changes.
func drawFailedSync(x *trial) cut {
	c := cut{model: pick(x.random, volatile.Models...), failsSync: true, call: 2 + x.random.IntN(2*changesPerRound-1), all: x.random.IntN(2) == 0}
	if x.random.IntN(2) == 0 {
		c.aim = afterFailedMetaPage()
	}
	return c
}

func failSyncAlone(x *trial) { cutChangesAlone(x, 4, func() cut { return drawFailedSync(x) }) }

// cutChangesAlone cuts the power of a lone replica several times while it makes changes.
func cutChangesAlone(x *trial, rounds int, next func() cut) {
	x.kind = "cut after a failed sync, at a lone replica"
	x.cp1.raft = loneTimeouts
	x.must(x.power.track(x.machines))
	x.start(x.cp1)
	x.initCluster(x.t.Context(), x.cp1)
	for range rounds {
		x.notes = []string{x.kind}
		cutChanges(x, next(), x.cp1)
	}
}

func failSyncInCluster(x *trial) {
	x.kind = "cut after a failed sync, in a cluster"
	x.note("%s", x.kind)
	x.load(logged)
	x.must(x.power.track(x.machines))
	x.start(x.founders()...)
	x.settle()
	watched := x.awaitLeader()
	if x.random.IntN(2) == 0 {
		watched = x.followerOf(watched)
	}
	cutChanges(x, drawFailedSync(x), watched)
}

func cutChanges(x *trial, c cut, watched *machine) {
	down := c.during(x, watched, func(ctx context.Context) { x.change(ctx, changesPerRound) })
	watched.harm = judge.Unharmed // Its disk works again.
	x.start(down...)
	x.settle()
}
