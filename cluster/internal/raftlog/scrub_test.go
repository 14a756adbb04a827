package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// filledStore returns a log of 3 MiB, and its path.
func filledStore(t *testing.T) (*Store, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), FileName)
	store := openAt(t, path)
	var logs []*raft.Log
	for index := range uint64(3000) {
		logs = append(logs, &raft.Log{Index: index + 1, Data: fmt.Appendf(make([]byte, 1000), "entry-%04d", index+1)})
	}
	must.Succeed(t, store.Logs.StoreLogs(logs))
	return store, path
}

func noSnapshot() uint64 { return 0 }

// flip changes a byte of a file. at gets the position of a text, and returns that of the byte.
func flip(t *testing.T, path, text string, at func(int) int) {
	t.Helper()
	content := must.Value(os.ReadFile(path))
	position := at(bytes.Index(content, []byte(text)))
	file := must.Value(os.OpenFile(path, os.O_WRONLY, 0))
	_, err := file.WriteAt([]byte{content[position] ^ 1}, int64(position))
	must.Succeed(t, errors.Join(err, file.Close()))
}

func TestScrubFindsTheLastDamagedEntryAtItsPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, path := filledStore(t)
		began := time.Now()
		if found, err := store.Scrub(t.Context(), noSnapshot); found != nil || err != nil || time.Since(began) < 30*time.Second || time.Since(began) > 40*time.Second {
			t.Errorf("a sound log: %v, %v, after %s", found, err, time.Since(began))
		}
		for _, index := range []uint64{1, 1500, 3000} {
			flip(t, path, fmt.Sprintf("entry-%04d", index), func(at int) int { return at })
			if found, err := store.Scrub(t.Context(), noSnapshot); err != nil || found == nil || found.LastIndex != index || DamageIn(found.Err) == nil {
				t.Errorf("entry %d: %v, %v", index, found, err)
			}
		}
	})
}

func TestScrubFindsABadPageAndLeavesTheLogWorking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, path := filledStore(t)
		flip(t, path, "entry-1500", func(at int) int { return at - at%os.Getpagesize() })
		if found, err := store.Scrub(t.Context(), noSnapshot); err != nil || found == nil || found.LastIndex != 0 {
			t.Errorf("%v, %v", found, err)
		}
		if err := store.Logs.GetLog(1500, &raft.Log{}); DamageIn(err) == nil {
			t.Errorf("a read of that page ends with %v", err)
		}
		if err := store.Logs.DeleteRange(1, 2000); !errors.Is(err, errBadPage) {
			t.Errorf("a compaction ends with %v", err)
		}
		must.Succeed(t, errors.Join(store.Logs.StoreLog(&raft.Log{Index: 3001}), store.Logs.DeleteRange(3001, 3001)))
	})
}

func TestScrubTakesNoWriteForDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, _ := filledStore(t)
		var writing sync.WaitGroup
		compacted := func() uint64 { return 2400 }
		defer writing.Wait()
		writing.Go(func() {
			for index := uint64(1); index < 60; index++ {
				<-time.After(500 * time.Millisecond)
				if err := errors.Join(store.Logs.StoreLog(&raft.Log{Index: 3000 + index}), store.Logs.DeleteRange(0, 40*index)); err != nil {
					t.Error(err)
				}
			}
		})
		if found, err := store.Scrub(t.Context(), compacted); found != nil || err != nil {
			t.Errorf("%v, %v", found, err)
		}
	})
}

func TestScrubMissesAnEntryUnlessASnapshotHasIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, _ := filledStore(t)
		must.Succeed(t, store.Logs.DeleteRange(70, 70))
		for snapshot, missed := range map[uint64]bool{69: true, 70: false} {
			found, err := store.Scrub(t.Context(), func() uint64 { return snapshot })
			if err != nil || (found != nil) != missed || missed && found.LastIndex != 70 {
				t.Errorf("with a snapshot at %d: %v, %v", snapshot, found, err)
			}
		}
	})
}

// reusedPages is a disk whose pages look overwritten, unless the writes wait.
type reusedPages struct{ log *logFile }

func (r reusedPages) ReadAt(p []byte, offset int64) (int, error) {
	if !r.log.writeMu.TryLock() {
		return r.log.file.ReadAt(p, offset)
	}
	defer r.log.writeMu.Unlock()
	clear(p)
	return len(p), nil
}

func TestScrubReadsWhatLooksDamagedAgainWhileWritesWait(t *testing.T) {
	store, _ := filledStore(t)
	scrub := scrubber{file: store.file, disk: reusedPages{store.file}, snapshotIndex: noSnapshot}
	if err := scrub.readSlice(); err != nil || scrub.found != nil || scrub.isDone || scrub.next == 0 {
		t.Errorf("it finds %v, with %v, and goes on at %d: %t", scrub.found, err, scrub.next, !scrub.isDone)
	}
}
