package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// repaired returns a directory that has set the files of a cluster aside, and is open under a new id.
func repaired(t *testing.T, oldCluster string) (dir *Dir, folder string) {
	t.Helper()
	path := t.TempDir()
	dir, _ = filled(t, path, 1)
	must.Succeed(t, errors.Join(dir.AdoptClusterID(oldCluster), dir.Close()))
	damaged := must.Value(LockDamaged(path, "a"))
	folder = must.Value(damaged.SetAside(Repair{ClusterID: "x"}))
	must.Succeed(t, damaged.Release())
	dir, _ = filled(t, path, 1)
	return dir, folder
}

func TestDiscardDeletesOnlyTheFoldersOfRepairs(t *testing.T) {
	dir, folder := repaired(t, "x")
	copied := folder + ".before-recovery"
	must.Succeed(t, errors.Join(dir.AdoptClusterID("x"), os.Mkdir(copied, 0o700)))
	for _, want := range [][]string{{folder}, nil} {
		if deleted, err := DiscardSetAside(dir.root.String(), false); err != nil || !slices.Equal(deleted, want) {
			t.Errorf("it deletes %v, with %v", deleted, err)
		}
	}
	if must.Succeed(t, dir.Mend()); len(dir.Repairs()) > 0 || !dir.root.exists(filepath.Base(copied)) || dir.Log.CheckFile() != nil {
		t.Errorf("the repairs are %v", dir.Repairs())
	}
}

func TestDiscardKeepsAFolderThatMayBeNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		oldCluster string
		hasJoined  bool
		prepare    func(t *testing.T, dir *Dir, folder string)
		want       error
	}{
		"before the replica has joined": {oldCluster: "x", want: ErrStillNeeded},
		"of another cluster":            {oldCluster: "y", hasJoined: true, want: ErrStillNeeded},
		"that was used": {"x", true, func(t *testing.T, _ *Dir, folder string) {
			must.Succeed(t, must.Value(lockDir(folder)).Close())
		}, ErrStillNeeded},
		"of an operator": {"x", true, func(t *testing.T, _ *Dir, folder string) {
			must.Succeed(t, os.Remove(filepath.Join(folder, reasonFile)))
		}, ErrStillNeeded},
		"that is in use": {"x", true, func(t *testing.T, _ *Dir, folder string) { filled(t, folder, 0) }, raftlog.ErrOpen},
		"during a repair": {"x", true, func(t *testing.T, dir *Dir, _ string) {
			must.Succeed(t, dir.root.writeChecked(repairFile, Repair{}))
		}, raftlog.ErrOpen},
	} {
		t.Run(name, func(t *testing.T) {
			dir, folder := repaired(t, c.oldCluster)
			if c.hasJoined {
				must.Succeed(t, dir.AdoptClusterID("x"))
			}
			if c.prepare != nil {
				c.prepare(t, dir, folder)
			}
			if _, err := DiscardSetAside(dir.root.String(), false); !errors.Is(err, c.want) || !dirPath(folder).exists(raftlog.FileName) {
				t.Errorf("it ends with %v", err)
			}
			if deleted, _ := DiscardSetAside(dir.root.String(), true); (len(deleted) == 1) != errors.Is(c.want, ErrStillNeeded) {
				t.Errorf("with force it deletes %v", deleted)
			}
		})
	}
}
