//go:build disks

package disks_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"time"

	"github.com/slim-cp/slim-cp/test/disks/internal/judge"
	"github.com/slim-cp/slim-cp/test/disks/internal/mounts"
)

// scrubTime is how long a running replica may take to notice damage on its device: three rounds of its
// scrub, and the time for a snapshot.
const scrubTime = 70 * time.Second

// deviceFlip is a bit that flips on the real device of cp-3, while the kernel's cache keeps the good bytes.
type deviceFlip struct {
	fileSystem mounts.FileSystem
	inSnapshot bool // otherwise in an entry of the log
	atStart    bool // the machine reboots before the replica can notice the damage
	atLeader   bool
}

func deviceFlipsInTurn() func(string, *rand.Rand) testCase {
	next := inTurn([]deviceFlip{
		{fileSystem: mounts.Ext4},
		{fileSystem: mounts.Ext4, inSnapshot: true},
		{fileSystem: mounts.Btrfs},
		{fileSystem: mounts.Btrfs, inSnapshot: true},
		{fileSystem: mounts.Btrfs, atStart: true},
		{fileSystem: mounts.Btrfs, atStart: true, inSnapshot: true},
	})
	return func(name string, random *rand.Rand) testCase {
		f := next()
		f.atLeader = random.IntN(2) == 0
		return testCase{name: name, run: f.run}
	}
}

func (f deviceFlip) run(x *trial) {
	file, kind := logFile, logged
	if f.inSnapshot {
		file, kind = snapshotState, restored
	}
	x.kind = fmt.Sprintf("a flip in %s on %s", file.name, f.fileSystem)
	x.note("%s; before a start: %t; at the leader: %t", x.kind, f.atStart, f.atLeader)
	device := x.giveDevice(x.cp3, f.fileSystem)
	x.load(kind)
	x.start(x.founders()...)
	x.settle()
	text := x.image.state[0]
	if !f.inSnapshot {
		text = x.buryChange()
		x.settle()
	}
	x.stop(x.cp3) // A start maps all pages of the log, and the kernel drops no mapped page.
	x.start(x.cp3)
	x.settle()
	if f.atLeader {
		x.moveLeadership(x.cp3)
	} else {
		x.moveLeadership(x.cp2)
	}

	if f.atStart {
		x.stop(x.cp3)
	}
	before := snapshotsIn(x.cp3.Member.DataDir)
	x.must(device.Flip(filepath.Join(x.cp3.Member.DataDir, file.choose(x.random, x.cp3.Member.DataDir)), text))
	x.note("a bit of %q flips %s", text, time.Now().Format("at 15:04:05.000"))
	x.cp3.harm = judge.Damaged
	if f.atStart {
		x.must(device.Remount())
		x.start(x.cp3)
	} else {
		x.pollFor(x.t.Context(), max(scrubTime, *patience), "cp-3 notices the damage", func() error {
			if len(x.cp3.setAside()) > 0 {
				return nil
			}
			return x.cp3.checkSavedState(before)
		})
	}
	x.settle()
	if f.fileSystem == mounts.Btrfs && !f.inSnapshot && len(x.cp3.setAside()) == 0 {
		x.fail("cp-3 keeps a log with a block that cannot be read")
	}

	x.note("its machine reboots")
	x.stop(x.cp3)
	x.must(device.Remount())
	x.cp3.harm = judge.Unharmed // It has said that it is healthy, so its device must have all that it needs.
	x.start(x.cp3)
	x.settle()
}

// giveDevice puts a machine's disk on a loop device, or skips the case. The replica's syncs reach that device.
func (x *trial) giveDevice(m *machine, fileSystem mounts.FileSystem) *mounts.Device {
	if err := cmp.Or(errNoMounts, fileSystem.Check()); err != nil {
		x.skip(err)
	}
	device, err := mounts.NewDevice(fileSystem, m.folder+".img", m.folder)
	x.must(err)
	x.t.Cleanup(func() { x.must(device.Unmount()) }) // It runs after the later cleanups, which end the processes.
	m.Starter = nil
	return device
}
