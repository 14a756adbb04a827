package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestWhatAReplicaRemembersAsCommittedCountsWithoutItsFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	dir, _ := filled(t, path, 3)
	dir.RecordApplied(3, 1)
	must.Succeed(t, errors.Join(dir.Close(), os.RemoveAll(path)))
	damaged := must.Value(dir.LockDamaged(nil))
	if must.Succeed(t, damaged.Release()); damaged.Witness.GetCommittedIndex() != 3 {
		t.Errorf("the witness is %v", damaged.Witness)
	}
}
