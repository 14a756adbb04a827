package snapshots

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// busyCluster is a replica whose state differs at each save.
type busyCluster struct{ *fsm.Store }

func newBusyCluster(id string) busyCluster {
	c := busyCluster{fsm.New()}
	c.apply(&slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: id, ActiveSchema: 2}}})
	return c
}

func (c busyCluster) apply(command *slimcppb.Command) {
	command.Generation, command.TimeUnixNanos = 1, time.Now().UnixNano()
	c.Apply(c.View().Index()+1, 2, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})
}

func (c busyCluster) SaveSnapshot(_ context.Context, w io.Writer) (fsm.SnapshotInfo, error) {
	c.apply(&slimcppb.Command{Payload: &slimcppb.Command_AddSegment{AddSegment: &slimcppb.AddSegment{Name: fmt.Sprint("s", c.View().Index())}}})
	return fsm.SnapshotInfo{}, c.View().Snapshot().Write(w)
}

// run lets a process live for a time, and returns how many files there are then.
func (c busyCluster) run(t *testing.T, dir string, life time.Duration) int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), life)
	defer cancel()
	NewSchedule(c, config.Snapshots{Path: dir, Interval: time.Hour, Retain: 3}, hclog.NewNullLogger()).Run(ctx)
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	return len(files)
}

func TestRestartsDoNotPutTheScheduleOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dir := newBusyCluster("c"), t.TempDir()
		for life, want := range []int{1, 1, 2, 2, 3} {
			if got := c.run(t, dir, 25*time.Minute); got != want {
				t.Fatalf("%d files after life %d, want %d", got, life+1, want)
			}
		}
	})
}

func TestAFileFromTheFutureDoesNotPutTheScheduleOff(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		<-time.After(2 * 365 * 24 * time.Hour)
		newBusyCluster("c").run(t, dir, 25*time.Minute)
	})
	synctest.Test(t, func(t *testing.T) { // Each bubble begins at the same time.
		if got := newBusyCluster("c").run(t, dir, 25*time.Minute); got != 2 {
			t.Errorf("%d files, want 2", got)
		}
	})
}

func TestFilesOfAnotherClusterAreNeitherDeletedNorCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		old := newBusyCluster("old").run(t, dir, 10*time.Hour)
		if both := newBusyCluster("new").run(t, dir, 5*time.Hour); old != 3 || both != 6 {
			t.Errorf("%d files of one cluster, and then %d of both", old, both)
		}
	})
}

func TestAShortIntervalDoesNotWaitForTheStartDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		dir := t.TempDir()
		NewSchedule(newBusyCluster("c"), config.Snapshots{Path: dir, Interval: 10 * time.Second, Retain: 3}, hclog.NewNullLogger()).Run(ctx)
		if files, err := os.ReadDir(dir); len(files) != 1 {
			t.Errorf("%d files after an interval: %v", len(files), err)
		}
	})
}

// A snapshot can be large, so the schedule does not read its own file to learn whose it is.
func TestTheClusterOfAWrittenFileIsKnown(t *testing.T) {
	s := NewSchedule(newBusyCluster("c"), config.Snapshots{Path: t.TempDir(), Retain: 3}, hclog.NewNullLogger())
	path, err := s.writeSnapshotFile(t.Context())
	if got := s.clusterIDByFile[filepath.Base(path)]; err != nil || got != "c" {
		t.Errorf("the cluster of %s is %q: %v", path, got, err)
	}
}

func TestStatusHasTheAgeOfTheLastSnapshotAndSaysThatTheNextHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dir := newBusyCluster("c"), filepath.Join(t.TempDir(), "saved")
		if status := NewSchedule(c, config.Snapshots{}, hclog.NewNullLogger()).Status(); status != nil {
			t.Errorf("without a schedule the status is %v", status)
		}
		schedule := NewSchedule(c, config.Snapshots{Path: dir, Interval: time.Hour, Retain: 3}, hclog.NewNullLogger())
		go schedule.Run(t.Context())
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
		after(time.Hour, &slimcppb.SnapshotSchedule{AgeMs: minutes(70), Failing: true})
		if err := os.Remove(dir); err != nil {
			t.Fatal(err)
		}
		after(time.Hour, &slimcppb.SnapshotSchedule{AgeMs: minutes(10)})
	})
}
