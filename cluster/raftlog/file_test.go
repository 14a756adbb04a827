package raftlog

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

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
			if first == nil || errors.Is(first, ErrFailed) != visible || (next != nil) != visible || visible && !strings.HasSuffix(next.Error(), restartAdvice) {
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
		if err := store.Logs.GetLog(1, &raft.Log{}); !errors.Is(err, ErrFailed) || !strings.HasSuffix(err.Error(), setAsideAdvice) {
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
