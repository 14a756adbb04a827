//go:build disks

package disks_test

import (
	"path/filepath"
	"time"

	"github.com/slim-cp/slim-cp/test/disks/internal/judge"
	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

// maxHangGap is how long the hung disk of one replica may keep all changes away.
const maxHangGap = 10 * time.Second

// hang is a disk whose syncs stop returning, until its machine is restarted.
type hang struct {
	atLeader bool
	after    int // how many syncs of the log still return
}

func (h hang) run(x *trial) {
	x.kind = "a hung disk"
	x.load(logged)
	x.start(x.founders()...)
	x.settle()
	hung := x.awaitLeader()
	other := x.followerOf(hung)
	if !h.atLeader {
		hung, other = other, hung
	}
	x.note("the disk of %s hangs after %d syncs; it leads: %t", hung.name, h.after, h.atLeader)
	hung.harm = judge.Interrupted
	left := h.after
	disk := x.setTrap(hung, func(call syncs.Call) bool {
		if filepath.Base(call.Path) == logName {
			left--
		}
		return left < 0
	})
	for range h.after + 2 {
		name, began := x.nextName(), time.Now()
		x.poll(x.t.Context(), "a change is acknowledged", func() error { return x.add(x.t.Context(), other, name) })
		if gap := time.Since(began); gap > maxHangGap+callTimeout {
			x.fail("no change for %s", gap)
		}
	}
	x.stop(hung)
	disk.open()
	x.start(hung)
	x.settle()
}
