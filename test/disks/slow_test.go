//go:build disks

package disks_test

import (
	"context"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

const (
	// slowSync is how long a sync may take on all disks without costing the leader its office.
	slowSync = 1600 * time.Millisecond
	// slowStepTime bounds a snapshot or a restore on such disks, which each take dozens of syncs.
	slowStepTime = 3 * time.Minute
)

// slowDisks makes every sync of every replica slow. The leader must stay through a restore, changes and a
// snapshot, although each of these takes longer than a call may hang.
func slowDisks(x *trial) {
	x.kind, x.outcome = "slow disks", string(keepsOffice)
	x.note("each sync takes %v", slowSync)
	x.load(logged)
	for _, m := range x.founders() {
		m.raft = calmTimeouts + ", snapshot_threshold: 8"
	}
	x.start(x.founders()...)
	x.settle()
	leader := x.awaitLeader()
	leadership := x.leadershipAt(leader)
	x.changeTimeout = *patience
	endDelay := x.delaySyncs(slowSync, func(*machine, syncs.Call) bool { return true })

	// The restore comes first, since a leader refuses one once it knows that the disks are so slow.
	ctx, cancel := context.WithTimeout(x.t.Context(), slowStepTime)
	defer cancel()
	// It needs force, since the leader does not wait two such syncs for the backup of the present state.
	if err := leader.sendRestore(ctx, x.image.saved, &slimcppb.RestoreOptions{Force: true}); err != nil {
		x.fail("the restore has failed: %v", err)
	}
	x.recordRestore(x.image.saved, true)
	x.change(x.t.Context(), 1)
	x.checkLeadership(leader, leadership)

	x.note("the restore has ended %s", time.Now().Format("at 15:04:05.000"))
	before := snapshotsIn(leader.Member.DataDir)
	x.changeUntil(slowStepTime, leader, "the leader writes a snapshot", func() error { return leader.checkSavedState(before) })
	x.change(x.t.Context(), 2) // The snapshot ends with further syncs, and a truncation of the log.
	x.checkLeadership(leader, leadership)
	endDelay()
	x.settle()
}
