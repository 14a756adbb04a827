package raftlog

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func openAt(t *testing.T, path string) *Store {
	t.Helper()
	size, err := Check(path)
	if err != nil {
		t.Fatal(err)
	}
	store, err := Open(path, size, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	return store
}

func TestOnlyAFailedCommitThatIsVisibleFailsTheFile(t *testing.T) {
	for name, visible := range map[string]bool{"the disk is full": false, "the sync of the meta page fails": true} {
		t.Run(name, func(t *testing.T) {
			store := openAt(t, filepath.Join(t.TempDir(), FileName))
			first := store.file.write(func() error {
				if visible {
					return errors.Join(store.file.bolt.StoreLog(&raft.Log{Index: 1}), syscall.EIO)
				}
				return syscall.ENOSPC
			})
			next := store.Logs.StoreLog(&raft.Log{Index: 1})
			if first == nil || errors.Is(first, ErrFailed) != visible || (next != nil) != visible || DamageIn(next) != nil {
				t.Errorf("the write ends with %v, and the next with %v", first, next)
			}
		})
	}
}

func TestAReadOfATruncatedFileIsAnError(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	store := openAt(t, path)
	if err := errors.Join(store.Logs.StoreLog(&raft.Log{Index: 1}), os.Truncate(path, 0)); err != nil {
		t.Fatal(err)
	}
	for range 2 { // bbolt still holds a lock after the first
		if err := store.Logs.GetLog(1, &raft.Log{}); !errors.Is(err, ErrFailed) || DamageIn(err) == nil {
			t.Errorf("the read ends with %v", err)
		}
	}
}

func TestAnInterruptedCreationIsRepeated(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	if err := os.WriteFile(path+".tmp", make([]byte, 5000), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := openAt(t, path).Logs.StoreLog(&raft.Log{Index: 1}); err != nil {
		t.Error(err)
	}
}

// The last pages may be free, so that no read would notice.
func TestAFileThatHasShrunkIsDamaged(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	store := openAt(t, path)
	if err := errors.Join(store.CheckFile(), os.Truncate(path, store.file.fileBytes-1)); err != nil {
		t.Fatal(err)
	}
	if err := store.CheckFile(); !errors.Is(err, ErrFailed) {
		t.Errorf("the check ends with %v", err)
	}
}

func TestAFailedWriteStopsTheReplicaOnlyIfTheEndOfTheLogWasCut(t *testing.T) {
	for deleted, stops := range map[uint64]bool{1: false, 2: true, 3: false} {
		path := filepath.Join(t.TempDir(), FileName)
		var failure error
		dog := Watchdog{Disk: &Disk{}, Calls: &Calls{}, Limit: time.Hour, Fail: func(err error) { failure = err }, Logger: hclog.NewNullLogger()}
		logs := dog.Logs(openAt(t, path).Logs)
		if err := errors.Join(logs.StoreLogs([]*raft.Log{{Index: 1}, {Index: 2}}), logs.DeleteRange(deleted, deleted), os.Remove(path)); err != nil {
			t.Fatal(err)
		}
		if err := logs.StoreLog(&raft.Log{Index: 3}); err == nil || (failure != nil) != stops {
			t.Errorf("without entry %d the write ends with %v, and the replica stops with %v", deleted, err, failure)
		}
	}
}

// The last process may have ended on a failed sync of a meta page. The next one must put a meta page on
// the disk before it reuses any other page.
func TestOpeningWritesAMetaPageAndNothingElse(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	store := openAt(t, path)
	for index := range uint64(50) {
		if err := store.Logs.StoreLog(&raft.Log{Index: index + 1, Data: make([]byte, 500)}); err != nil {
			t.Fatal(err)
		}
	}
	before, readErr := os.ReadFile(path)
	closeErr := store.Close()
	openAt(t, path)
	after, err := os.ReadFile(path)
	if err := errors.Join(readErr, closeErr, err); err != nil {
		t.Fatal(err)
	}
	metaEnd := 2 * os.Getpagesize()
	if bytes.Equal(before[:metaEnd], after[:metaEnd]) || !bytes.Equal(before[metaEnd:], after[metaEnd:]) {
		t.Error("opening the file has written no meta page, or other pages too")
	}
}
