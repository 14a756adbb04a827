package raftlog

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func TestACallHangsAfterFiveSecondsWhateverOtherCallsDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls Calls
		call := func(file string, took time.Duration) {
			_ = calls.Time(file, nil, func() error { <-time.After(took); return nil })
		}
		call("slow", 4*time.Second)
		go call("first", 7*time.Second)
		call("quick", time.Second)
		go call("second", 8*time.Second)
		for _, step := range []struct {
			wait time.Duration
			file string
		}{{4*time.Second - time.Millisecond, ""}, {time.Millisecond, "first"}, {1500 * time.Millisecond, "first"}, {time.Second, "second"}, {2 * time.Second, ""}} {
			synctest.Sleep(step.wait)
			if file, took := calls.Hung(); file != step.file || (took >= hungCall) != (file != "") {
				t.Errorf("%q hangs for %s, want %q", file, took, step.file)
			}
		}
	})
}

// twoSyncs takes a time before the commit shows in the file, and another after it, as bbolt does.
type twoSyncs struct {
	raft.LogStore
	first, second time.Duration
}

func (s twoSyncs) StoreLogs(logs []*raft.Log) error {
	<-time.After(s.first)
	defer func() { <-time.After(s.second) }()
	return s.LogStore.StoreLogs(logs)
}

func TestEachSyncOfAWriteIsTimedByItself(t *testing.T) {
	for second, hangs := range map[time.Duration]bool{4500 * time.Millisecond: false, 6 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			store := openAt(t, filepath.Join(t.TempDir(), FileName))
			dog := Watchdog{Disk: &Disk{}, Calls: &Calls{}, Progress: store.Progress, Limit: time.Hour, Logger: hclog.NewNullLogger()}
			go func() {
				_ = dog.Logs(twoSyncs{store.Logs, 4600 * time.Millisecond, second}).StoreLog(&raft.Log{Index: 1})
			}()
			hasHung := false
			for range 110 {
				synctest.Sleep(100 * time.Millisecond)
				file, _ := dog.Calls.Hung()
				hasHung = hasHung || file != ""
			}
			if hasHung != hangs {
				t.Errorf("a second sync of %s has hung: %t", second, hasHung)
			}
		})
	}
}

// slowLogs takes a time for each write, and makes one at a time, as bbolt does.
type slowLogs struct {
	raft.LogStore
	took time.Duration
	turn chan struct{}
}

func (s slowLogs) write() error {
	s.turn <- struct{}{}
	<-time.After(s.took)
	<-s.turn
	return nil
}

func (s slowLogs) StoreLogs([]*raft.Log) error   { return s.write() }
func (s slowLogs) DeleteRange(_, _ uint64) error { return s.write() }

func TestAWriteThatWaitsForACompactionDoesNotHang(t *testing.T) {
	for took, hangs := range map[time.Duration]bool{3200 * time.Millisecond: false, 6 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			dog := Watchdog{Disk: &Disk{}, Calls: &Calls{}, Limit: time.Hour, Logger: hclog.NewNullLogger()}
			logs := dog.Logs(slowLogs{LogStore: raft.NewInmemStore(), took: took, turn: make(chan struct{}, 1)})
			go func() { _ = logs.DeleteRange(1, 2) }()
			synctest.Wait()
			go func() { _ = logs.StoreLog(&raft.Log{Index: 3}) }()
			synctest.Sleep(5500 * time.Millisecond)
			if file, _ := dog.Calls.Hung(); (file == FileName) != hangs {
				t.Errorf("with writes of %s, %q hangs", took, file)
			}
			synctest.Sleep(time.Minute)
		})
	}
}

func TestTheFirstLookAtAFileIsNoProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls Calls
		ended := make(chan error)
		defer close(ended)
		go func() { _ = calls.Time("stuck", func() string { return "unchanged" }, func() error { return <-ended }) }()
		synctest.Sleep(hungCall)
		if file, took := calls.Hung(); file != "stuck" || took != hungCall {
			t.Errorf("%q hangs for %s", file, took)
		}
	})
}

func TestOfManyHungCallsTheOldestIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls Calls
		ended := make(chan error)
		defer close(ended)
		for _, file := range "abcdefgh" {
			go func() { _ = calls.Time(string(file), nil, func() error { return <-ended }) }()
			synctest.Sleep(time.Second)
		}
		synctest.Sleep(hungCall)
		for range 20 { // The calls have no fixed order.
			if file, took := calls.Hung(); file != "a" {
				t.Fatalf("%q hangs for %s", file, took)
			}
		}
	})
}
