//go:build disks

package disks_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/slim-cp/slim-cp/test/disks/internal/judge"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// step is something that a cluster does with several writes, and that must survive a cut between any two.
type step struct {
	name string
	// run prepares the step, interrupts it with cut.during, and then completes or repeats it.
	run func(*trial, cut)
	// beginsAt is a part of the path of the step's first call. Earlier calls do not count.
	beginsAt string
	bulky    bool // true if it uses the image with a large log
}

var (
	initiation       = &step{name: "init", run: cutInit}
	joinBySnapshot   = &step{name: "a join by snapshot", run: func(x *trial, c cut) { cutJoin(x, c, restored, false) }}
	snapshotAtLeader = snapshotStep("a snapshot of the leader", true)
	installation     = &step{name: "an installation", run: cutInstallation}
	recovery         = &step{name: "recover", run: cutRecovery}
	repair           = &step{name: "a repair", run: cutRepair, beginsAt: "repair.json"}
	restoreAtLeader  = restoreStep("a restore, at the leader", restorePlan{allRun: true})

	steps = []*step{
		initiation,
		{name: "a join by log", run: func(x *trial, c cut) { cutJoin(x, c, logged, false) }},
		{name: "a join, at the leader", run: func(x *trial, c cut) { cutJoin(x, c, logged, true) }},
		joinBySnapshot,
		snapshotAtLeader,
		snapshotStep("a snapshot of a follower", false),
		installation,
		recovery,
		repair,
		restoreAtLeader,
		restoreStep("a restore, at a follower", restorePlan{allRun: true, atFollower: true}),
		restoreStep("a restore with one replica down, at the leader", restorePlan{}),
		restoreStep("a restore with one replica down, at the follower", restorePlan{atFollower: true}),
	}
)

// followerOf returns cp-2 or cp-3, whichever is not the leader.
func (x *trial) followerOf(leader *machine) *machine {
	if leader == x.cp3 {
		return x.cp2
	}
	return x.cp3
}

// cutInit interrupts "cluster init". If the command was acknowledged, it is not repeated.
func cutInit(x *trial, c cut) {
	x.must(x.power.track(x.machines))
	x.start(x.cp1)
	x.awaitStart(x.cp1)
	done := false
	x.start(c.during(x, x.cp1, func(ctx context.Context) {
		done = x.initCluster(ctx, x.cp1)
		x.change(ctx, 1)
	})...)
	if !done {
		x.initCluster(x.t.Context(), x.cp1)
	}
	x.settle()
	x.start(x.cp2)
	x.join(x.t.Context(), x.cp2, x.cp1)
	x.settle()
}

// cutJoin interrupts "cluster join". If the command was acknowledged, it is not repeated.
func cutJoin(x *trial, c cut, kind imageKind, atLeader bool) {
	x.load(kind)
	x.must(x.power.track(x.machines))
	x.start(x.founders()...)
	x.settle()
	x.start(x.cp4)
	x.awaitStart(x.cp4)
	leader, watched := x.awaitLeader(), x.cp4
	if atLeader {
		watched = leader
	}
	done := false
	x.start(c.during(x, watched, func(ctx context.Context) { done = x.join(ctx, x.cp4, leader) })...)
	if !done {
		x.join(x.t.Context(), x.cp4, leader)
	}
	x.settle()
}

func snapshotStep(name string, atLeader bool) *step {
	// The step begins with the first file in the folder of an unfinished snapshot, and not with the start.
	return &step{name: name, run: func(x *trial, c cut) { cutSnapshot(x, c, atLeader) }, beginsAt: ".tmp/", bulky: true}
}

// cutSnapshot interrupts a snapshot and the truncation of the log after it. cp-3 writes one a second or
// so after it has applied its log.
func cutSnapshot(x *trial, c cut, atLeader bool) {
	x.load(bulky)
	x.must(x.power.track(c.affected(x, x.cp3)))
	x.cp3.raft = smallLog
	if !atLeader {
		x.start(x.cp1, x.cp2)
		x.change(x.t.Context(), 1)
	}
	snapshot := func(ctx context.Context) {
		x.poll(ctx, "cp-3 writes a snapshot", func() error {
			if !x.hasNewSnapshot(x.cp3) {
				return errors.New("it has none")
			}
			return nil
		})
		x.change(ctx, 1)
		x.awaitRead(ctx, x.cp3)
	}
	c.during(x, x.cp3, func(ctx context.Context) {
		if x.start(x.cp3); atLeader {
			x.start(x.cp1) // It lags, so only cp-3 can be elected.
		}
		snapshot(ctx)
	})
	x.startMissing()
	snapshot(x.t.Context())
	x.settle()
}

// startMissing starts those of an image's replicas that are down.
func (x *trial) startMissing() {
	x.start(slices.DeleteFunc(x.founders(), func(m *machine) bool { return m.started })...)
}

// cutInstallation interrupts the start of a replica that has missed a restore, and is sent a snapshot.
func cutInstallation(x *trial, c cut) {
	x.load(restored)
	x.must(x.power.track(x.machines))
	x.start(x.cp2, x.cp3)
	x.change(x.t.Context(), 1)
	x.start(c.during(x, x.cp1, func(ctx context.Context) {
		x.start(x.cp1)
		x.awaitRead(ctx, x.cp1)
	})...)
	x.settle()
}

// cutRepair interrupts a replica that sets its files aside. They must all be in one folder afterwards.
func cutRepair(x *trial, c cut) {
	x.load(pick(x.random, logged, restored))
	damage{target: fixedTarget("the identity", identityName), edit: truncate}.apply(x)
	log := must.Value(os.ReadFile(filepath.Join(x.cp3.Member.DataDir, logName)))
	x.must(x.power.track(x.machines))
	x.start(x.cp1, x.cp2)
	x.change(x.t.Context(), 1)
	x.start(c.during(x, x.cp3, func(ctx context.Context) {
		x.start(x.cp3)
		x.poll(ctx, "cp-3 sets its files aside", func() error {
			if len(x.cp3.runs) == 1 {
				return errors.New("it has not stopped")
			}
			return nil
		})
	})...)
	x.settle()
	folders := x.cp3.setAside()
	if len(folders) != 1 {
		x.fail("cp-3 has the folders %v", folders)
	}
	// Each start writes a meta page, and those are the file's first two pages.
	kept, err := os.ReadFile(filepath.Join(folders[0], logName))
	if metaEnd := 2 * os.Getpagesize(); err != nil || len(kept) < metaEnd || !bytes.Equal(kept[metaEnd:], log[metaEnd:]) {
		x.fail("%s lacks the old log: %v", folders[0], err)
	}
}

// cutRecovery interrupts "cluster recover" on the last replica of three. In half of the cases the machine
// starts the replica when it boots, before the operator repeats the command.
func cutRecovery(x *trial, c cut) {
	x.load(pick(x.random, logged, restored))
	startsAtBoot := x.random.IntN(2) == 0
	x.must(x.power.track(x.machines))
	survivor := x.cp3
	command := func() error {
		p := process.Start(x.t, process.Spec{
			Name: "cluster recover", Path: binaries.Path("slim-cp"), Starter: survivor.Starter, LogLines: 4,
			Args: []string{"cluster", "recover", "--config", survivor.Config(), "--yes"},
		})
		if code := p.Wait(x.t, *patience); code != 0 {
			return fmt.Errorf("exit code %d: %s", code, p.Text(process.Stderr))
		}
		return nil
	}
	done := false
	c.during(x, survivor, func(context.Context) { done = command() == nil })
	if !done && startsAtBoot {
		x.note("it is started before the command is repeated")
		x.start(survivor)
		x.awaitStart(survivor)
		_, _ = x.read(x.t.Context(), survivor) // It need not have a leader, but an answer must be right.
		x.stop(survivor)
	}
	if !done { // A try within the same second fails, since the copy of the directory is named after the time.
		x.poll(x.t.Context(), "the repeated cluster recover succeeds", command)
	}
	x.start(survivor, x.cp4)
	x.join(x.t.Context(), x.cp4, survivor)
	x.settle()
}

// restorePlan is the situation of a restore.
type restorePlan struct {
	allRun     bool // otherwise cp-1 is down
	atFollower bool // a follower is watched, and not the leader
	// watchedBootsLate is true if the others make changes before the watched replica returns. Otherwise the
	// late replica is drawn.
	watchedBootsLate bool
}

func restoreStep(name string, plan restorePlan) *step {
	return &step{name: name, run: func(x *trial, c cut) { cutRestore(x, c, plan) }}
}

// cutRestore interrupts "snapshot restore". The order in which the machines return decides whether the
// restore takes effect. The command is then repeated.
func cutRestore(x *trial, c cut, plan restorePlan) {
	x.load(pick(x.random, logged, restored))
	x.must(x.power.track(x.machines))
	if x.start(x.cp2, x.cp3); plan.allRun {
		x.start(x.cp1)
	}
	x.settle()
	leader := x.awaitLeader()
	watched := leader
	if plan.atFollower {
		watched = x.followerOf(leader)
	}
	// The follower is late most often, since that is how it comes to keep a restore that the others drop.
	late := pick(x.random, x.cp1, leader, x.followerOf(leader), x.followerOf(leader))
	if plan.watchedBootsLate {
		late = watched
	}
	var answer error
	c.during(x, watched, func(context.Context) { answer = x.restore(leader, x.image.saved) })
	x.note("the restore's answer is %v", answer)

	for _, m := range x.founders() {
		if !m.started && m != late {
			x.start(m)
		}
	}
	if !late.started {
		x.note("%s returns last", late.name)
		x.change(x.t.Context(), 8) // The log then reaches beyond the index of the restored snapshot.
		x.start(late)
	}
	x.settle()
	if answer != nil {
		for _, m := range x.machines {
			m.harm = judge.Unharmed
		}
		x.restoreUntilDone(x.image.saved)
		x.settle()
	}
}
