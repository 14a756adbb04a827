//go:build disks

package disks_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/slim-cp/slim-cp/test/disks/internal/mounts"
	"github.com/slim-cp/slim-cp/test/disks/internal/volatile"
	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

// TestSample runs the aimed cases with a fixed seed.
func TestSample(t *testing.T) { newRunner(t, 1, "-run Sample").run(aimedCases()) }

// aimedCases aim at faults that a search could miss, and cut the power once in each other step.
func aimedCases() []testCase {
	cases := []testCase{
		// These mostly wait, so they begin first and run beside the others.
		{name: "flip-on-device", run: deviceFlip{fileSystem: mounts.Ext4}.run},
		{name: "hung-restore", run: fileHang{work: inRestore, file: statePath, kind: syncs.Sync, want: losesOffice}.run},
		{name: "late-volumes", run: lateVolumes{count: 3, discovery: byBootstrap}.run},
		{name: "swapped-volume", run: swappedVolume{with: otherReplicas, atLeader: true, byMount: true}.run},
		{name: "second-damage", run: secondFault{stage: afterRemoval, blow: damageAgain, bindsNames: true}.run},

		{name: "failed-sync-1", run: failMetaPage},
		{name: "failed-sync-2", run: failMetaPage},
		{name: "dropped-restore", run: dropRestore},
		{name: "snapshot-index", run: damage{restored, leadsLagging, snapshotMeta, raiseIndex}.run},
		{name: "snapshot-member", run: damage{restored, leadsLagging, snapshotMeta, flipMemberID}.run},
		{name: "snapshot-state", run: damage{restored, leadsNewcomer, snapshotState, flipBit}.runLive},
		{name: "term", run: damage{logged, leadsNewcomer, logFile, raiseTerm}.run},
		{name: "log-entry", run: damage{logged, leadsNewcomer, logFile, flipInEntry}.run},
		{name: "deleted-log", run: damage{logged, follows, logFile, deleteFile}.runLive},
		{name: "deleted-snapshots", run: damage{restored, leadsLagging, snapshotFolder, deleteFile}.runLive},
		{name: "restore-end", run: cut{step: restoreAtLeader, all: true, model: volatile.POSIX}.run},
		{name: "join", run: cut{step: joinBySnapshot, model: volatile.Torn, call: 8}.run},
		{name: "installation", run: cut{step: installation, all: true, model: volatile.Names, call: 12}.run},
		{name: "snapshot", bulky: true, run: cut{step: snapshotAtLeader, model: volatile.Journal, call: 4}.run},
		{name: "repair", run: cut{step: repair, model: volatile.POSIX, call: 9}.run},
		{name: "hung-leader", run: hang{atLeader: true}.run},
		{name: "recover", run: cut{step: recovery, model: volatile.POSIX, call: 12}.run},
	}
	for call := 1; call <= 6; call++ {
		cases = append(cases, testCase{name: fmt.Sprint("init-", call), run: cut{step: initiation, model: volatile.Journal, call: call}.run})
	}
	return cases
}

// dropRestore cuts the power when the leader and one follower have a restored snapshot, and the leader
// does not know that yet. The leader and the third replica then go on without the restore.
func dropRestore(x *trial) {
	renamed, stored := false, false
	c := cut{all: true, model: volatile.Journal, aim: func(_ *power, _ *machine, call syncs.Call) fate {
		if stored {
			return cutPower
		}
		renamed = renamed || call.Kind == syncs.Rename && filepath.Base(filepath.Dir(call.Path)) == snapshotsName
		stored = renamed && call.Kind == syncs.Sync && filepath.Base(call.Path) == snapshotsName
		return proceed
	}}
	c.step = &step{name: "a restore, at the only follower", run: func(x *trial, c cut) {
		cutRestore(x, c, restorePlan{atFollower: true, watchedBootsLate: true})
	}}
	c.run(x)
}

// failMetaPage fails the sync of a meta page of bbolt, and cuts the power before the next one. It takes
// many rounds, since it depends on bbolt's choice of pages whether the next commit overwrites one that
// the meta page on the disk still needs.
func failMetaPage(x *trial) {
	const rounds = 12
	cutChangesAlone(x, rounds, func() cut { return cut{model: volatile.Journal, failsSync: true, aim: afterFailedMetaPage()} })
}
