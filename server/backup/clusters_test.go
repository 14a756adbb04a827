package backup

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/server/backup/snapshottest"
)

// run lets a process live for a time, and returns how many files there are then.
func run(t *testing.T, c Source, dir string, life time.Duration) int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), life)
	defer cancel()
	NewSchedule(c, config.Snapshots{Path: dir, Interval: time.Hour, Retain: 3}, hclog.NewNullLogger()).Run(ctx, nil)
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	return len(files)
}

func TestRestartsDoNotPutTheScheduleOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dir := snapshottest.NewBusyReplica("c"), t.TempDir()
		for life, want := range []int{1, 1, 2, 2, 3} {
			if got := run(t, c, dir, 25*time.Minute); got != want {
				t.Fatalf("%d files after life %d, want %d", got, life+1, want)
			}
		}
	})
}

func TestAFileIsNamedByItsTimeGenerationAndIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		run(t, snapshottest.NewBusyReplica("c"), dir, 25*time.Minute)
		const want = "slim-cp-20000101T000100Z-000001-000000000002.snapshot"
		if files, err := os.ReadDir(dir); len(files) != 1 || files[0].Name() != want {
			t.Errorf("the files are %v, want %s: %v", files, want, err)
		}
	})
}

func TestAFileFromTheFutureDoesNotPutTheScheduleOff(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		<-time.After(2 * 365 * 24 * time.Hour)
		run(t, snapshottest.NewBusyReplica("c"), dir, 25*time.Minute)
	})
	synctest.Test(t, func(t *testing.T) { // Each bubble begins at the same time.
		if got := run(t, snapshottest.NewBusyReplica("c"), dir, 25*time.Minute); got != 2 {
			t.Errorf("%d files, want 2", got)
		}
	})
}

func TestFilesOfAnotherClusterAreNeitherDeletedNorCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		old := run(t, snapshottest.NewBusyReplica("old"), dir, 10*time.Hour)
		if both := run(t, snapshottest.NewBusyReplica("new"), dir, 5*time.Hour); old != 3 || both != 6 {
			t.Errorf("%d files of one cluster, and then %d of both", old, both)
		}
	})
}

func TestAShortIntervalDoesNotWaitForTheStartDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		dir := t.TempDir()
		NewSchedule(snapshottest.NewBusyReplica("c"), config.Snapshots{Path: dir, Interval: 10 * time.Second, Retain: 3}, hclog.NewNullLogger()).Run(ctx, nil)
		if files, err := os.ReadDir(dir); len(files) != 1 {
			t.Errorf("%d files after an interval: %v", len(files), err)
		}
	})
}

// A snapshot can be large, so the schedule does not read its own file to learn whose it is.
func TestTheClusterOfAWrittenFileIsKnown(t *testing.T) {
	s := NewSchedule(snapshottest.NewBusyReplica("c"), config.Snapshots{Path: t.TempDir(), Retain: 3}, hclog.NewNullLogger())
	path, err := s.writeSnapshotFile(t.Context(), false)
	if got := s.clusterIDByFile[filepath.Base(path)]; err != nil || got != "c" {
		t.Errorf("the cluster of %s is %q: %v", path, got, err)
	}
}

func TestStatusHasTheAgeOfTheLastSnapshotAndSaysThatTheNextHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dir := snapshottest.NewBusyReplica("c"), filepath.Join(t.TempDir(), "saved")
		if status := NewSchedule(c, config.Snapshots{}, hclog.NewNullLogger()).Status(); status != nil {
			t.Errorf("without a schedule the status is %v", status)
		}
		schedule := NewSchedule(c, config.Snapshots{Path: dir, Interval: time.Hour, Retain: 3}, hclog.NewNullLogger())
		go schedule.Run(t.Context(), nil)
		after := func(passed time.Duration, want *slimcppb.SnapshotSchedule) {
			t.Helper()
			time.Sleep(passed)
			if got := schedule.Status(); !proto.Equal(got, want) {
				t.Errorf("the status is %v, want %v", got, want)
			}
		}
		minutes := func(n int64) *int64 { return new(n * time.Minute.Milliseconds()) }
		after(startDelay/2, &slimcppb.SnapshotSchedule{})
		after(startDelay/2+10*time.Minute, &slimcppb.SnapshotSchedule{AgeMs: minutes(10)})
		if err := errors.Join(os.RemoveAll(dir), os.WriteFile(dir, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		after(time.Hour, &slimcppb.SnapshotSchedule{AgeMs: minutes(70), Failing: true, Problem: "cluster.snapshots.path: not a directory"})
		if err := os.Remove(dir); err != nil {
			t.Fatal(err)
		}
		const untilRetry = 10 * time.Second
		after(untilRetry+time.Minute, &slimcppb.SnapshotSchedule{AgeMs: minutes(1)})
	})
}

func TestADirectoryThatHangsFailsTheScheduleUntilItReturns(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		s := NewSchedule(snapshottest.NewBusyReplica("c"), config.Snapshots{Path: dir, Interval: time.Hour, Retain: 3}, hclog.NewNullLogger())
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		release := snapshottest.Hang(s)
		go s.Run(ctx, nil)
		if <-time.After(2*maxDirectoryWait + startDelay + time.Second); !s.Status().GetFailing() || s.failures.Load() == 0 {
			t.Errorf("after a start with a directory that hangs: %v, %d failures", s.Status(), s.failures.Load())
		}
		release()
		if <-time.After(lastSaveRetryDelay); s.Status().GetFailing() || s.Status().AgeMs == nil {
			t.Errorf("after the directory has returned: %v", s.Status())
		}
	})
}

// leaderlessCluster waits for a leader as long as a replica does.
type leaderlessCluster struct{ snapshottest.BusyReplica }

func (leaderlessCluster) SaveSnapshot(ctx context.Context, _ io.Writer) (fsm.SnapshotInfo, error) {
	wait := 5*time.Second + time.Millisecond
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)*4/5)
	}
	<-time.After(wait)
	return fsm.SnapshotInfo{}, cluster.ErrNoLeader
}

func TestAShortScheduleDoesNotBlameTheDirectoryForAMissingLeader(t *testing.T) {
	settings := config.Snapshots{Path: t.TempDir(), Interval: time.Second, Retain: 3}
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		NewSchedule(leaderlessCluster{snapshottest.NewBusyReplica("c")}, settings, hclog.New(&hclog.LoggerOptions{Output: &log})).Run(ctx, nil)
		if <-time.After(time.Minute); strings.Contains(log.String(), "ERROR") || !strings.Contains(log.String(), "no scheduled snapshot") {
			t.Errorf("the log is %.400s", log.String())
		}
	})
}
