package datadir

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func loadKeys(t *testing.T, dir *Dir) *Keys {
	t.Helper()
	keys, err := dir.LoadKeys(func(string) bool { return false })
	must.Succeed(t, err)
	return keys
}

// keysOfAnOlderVersion is a file of membership keys without a checksum.
const keysOfAnOlderVersion = `{"index":9,"newest":7,"keys":{"7":"a2V5"},"reported":{"a-1":7}}`

// replaceIn replaces a text in a file.
func replaceIn(t *testing.T, path, old, replacement string) {
	t.Helper()
	content, err := os.ReadFile(path)
	must.Succeed(t, err)
	if !bytes.Contains(content, []byte(old)) {
		t.Fatalf("%s lacks %s: %s", path, old, content)
	}
	must.Succeed(t, os.WriteFile(path, bytes.Replace(content, []byte(old), []byte(replacement), 1), 0o600))
}

func TestKeysOfAnOlderVersionGetAChecksum(t *testing.T) {
	dir, _ := filled(t, t.TempDir(), 1)
	must.Succeed(t, dir.root.write(keysFile, []byte(keysOfAnOlderVersion)))
	loadKeys(t, dir)
	replaceIn(t, dir.root.path(keysFile), "a2V5", "a2V4")
	if _, err := dir.LoadKeys(nil); !errors.Is(err, errDamaged) {
		t.Errorf("a changed key is read with %v", err)
	}
}

func TestOnlyKeysThatWereReplacedAreWrittenAgain(t *testing.T) {
	dir, _ := filled(t, t.TempDir(), 1)
	must.Succeed(t, loadKeys(t, dir).Repair())
	if dir.root.exists(keysFile) {
		t.Error("a replica without keys has written a file")
	}
	must.Succeed(t, dir.root.write(keysFile, []byte(keysOfAnOlderVersion)))
	keys, repairs := loadKeys(t, dir), 0
	keys.onRepair = func(string) { repairs++ }
	must.Succeed(t, keys.Repair())
	must.Succeed(t, dir.root.writeChecked(keysFile, keysRecord{Index: 99, Newest: 7, Keys: map[uint64][]byte{7: []byte("of another cluster")}}))
	must.Succeed(t, errors.Join(keys.Repair(), keys.Repair()))
	if key := string(loadKeys(t, dir).Key(7)); key != "key" || repairs != 1 {
		t.Errorf("the file has the key %q after %d repairs", key, repairs)
	}
}

func TestACommittedIndexThatIsOverwrittenIsWrittenAgain(t *testing.T) {
	for name, content := range map[string][]byte{
		"emptied": nil, "longer": append(encodeCommitted(2), 0), "of another replica": encodeCommitted(99),
	} {
		t.Run(name, func(t *testing.T) {
			path := t.TempDir()
			dir, _ := filled(t, path, 3)
			dir.RecordApplied(2, 1)
			must.Succeed(t, dir.Close())
			dir, _ = filled(t, path, 0)
			if repaired, err := dir.committed.repair(); repaired || err != nil {
				t.Errorf("a healthy file is repaired: %t, %v", repaired, err)
			}
			must.Succeed(t, errors.Join(os.WriteFile(dir.root.path(committedFile), content, 0o600), dir.Mend()))
			if index, err := readCommitted(dir.root.path(committedFile)); index != 2 || err != nil {
				t.Errorf("the file has index %d: %v", index, err)
			}
		})
	}
}

func TestADeletedChecksumOfASnapshotIsWrittenAgain(t *testing.T) {
	dir, _ := filled(t, t.TempDir(), 3)
	must.Succeed(t, writeSnapshot(dir.Snapshots, Position{Index: 3, Term: 1}, "state"))
	path := dir.snapshots.folders.path(listed(t, dir)[0], metaSumFile)
	must.Succeed(t, errors.Join(os.Remove(path), dir.Mend()))
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}

func TestDeletedVerdictsAreWrittenAgain(t *testing.T) {
	dir, _ := filled(t, t.TempDir(), 1)
	dir.MarkCorrupt("1")
	dir.Fence("2")
	must.Succeed(t, errors.Join(dir.root.remove(fencedFile), dir.root.remove(distrustedFile), dir.Mend()))
	if !dir.root.exists(fencedFile) || !dir.root.exists(distrustedFile) {
		t.Error("a restart would forget a verdict")
	}
}

func TestSnapshotsAloneAreNoNewDirectory(t *testing.T) {
	dir := withSnapshots(t, 5)
	must.Succeed(t, errors.Join(dir.Close(), dir.root.remove(identityFile), dir.root.remove(raftlog.FileName)))
	if _, _, err := open(t, dir.root.String()); err == nil || !strings.Contains(err.Error(), "no "+identityFile) {
		t.Errorf("the start ends with %v", err)
	}
}

// The replica may have voted in that term.
func TestABootstrapForgetsNoLaterTerm(t *testing.T) {
	dir, _ := filled(t, t.TempDir(), 0)
	must.Succeed(t, dir.Log.Stable.SetUint64(keyCurrentTerm, 2))
	if err := dir.UndoInterruptedBootstrap(); !errors.Is(err, raftlog.ErrOpen) {
		t.Errorf("it ends with %v", err)
	}
}
