package datadir

import (
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// The larger state is also synced in parts.
func TestTheNewestSnapshotIsReadAgainAtThePaceOfItsSize(t *testing.T) {
	for size, interval := range map[int]time.Duration{100: 20 * time.Second, maxUnsyncedBytes + 4*scrubRate: 260 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			dir, _ := filled(t, t.TempDir(), 3)
			must.Succeed(t, writeSnapshot(dir.Snapshots, Position{Index: 3, Term: 1}, "state"+strings.Repeat(".", size-5)))
			path := dir.snapshots.folders.path(listed(t, dir)[0], stateFile)
			synctest.Sleep(interval)
			written := must.Value(os.Stat(path)).ModTime()
			must.Succeed(t, errors.Join(dir.Mend(), dir.SnapshotDamage()))
			replaceIn(t, path, "state", "State")
			must.Succeed(t, os.Chtimes(path, written, written)) // as for a bit that flips on the disk
			for _, step := range []time.Duration{interval - time.Second, time.Second} {
				synctest.Sleep(step)
				if must.Succeed(t, dir.Mend()); (dir.SnapshotDamage() != nil) != (step == time.Second) {
					t.Errorf("with %d bytes, after %s more the damage is %v", size, step, dir.SnapshotDamage())
				}
			}
		})
	}
}
