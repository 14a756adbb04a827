package backup

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/snapshotfile"
	"github.com/slim-cp/slim-cp/internal/config"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/server/backup/snapshottest"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func (c *savingCluster) addSegment() {
	c.Commit(&slimcppb.Command{Payload: &slimcppb.Command_AddSegment{AddSegment: &slimcppb.AddSegment{Name: fmt.Sprint("s", c.View().Index())}}})
}

func TestOperatorsChangesAreUploadedWithinAMinute(t *testing.T) {
	withUploads(t, hourly, func(t *testing.T, u *uploads) {
		u.after(t, time.Minute+time.Second, 1, "")
		u.cluster.RegisterNode()
		u.after(t, 5*time.Minute, 1, "")
		for range 10 { // a burst
			u.cluster.addSegment()
			u.after(t, 2*time.Second, 1, "")
		}
		u.after(t, burstPause+checkInterval, 2, "")
		u.after(t, 5*time.Minute, 2, "")
		for range 9 { // changes that do not pause
			u.cluster.addSegment()
			synctest.Sleep(6 * time.Second)
		}
		u.after(t, 0, 3, "")
	})
}

func TestAReplicaNeverWritesANameTwice(t *testing.T) {
	withUploads(t, hourly, func(t *testing.T, u *uploads) {
		for i, region := range []string{"a", "b"} {
			u.Reload(config.S3{URL: hourly.S3.URL, Region: region})
			u.after(t, 0, i+1, "")
		}
		if u.stored[0] == u.stored[1] || !strings.Contains(u.stored[0], u.cluster.ReplicaID()) {
			t.Errorf("the names are %q", u.stored)
		}
	})
}

// scheduledDir is the directory of a replica's hourly schedule, in a synctest bubble.
type scheduledDir struct {
	*savingCluster
	path     string
	retain   int
	schedule *Schedule
}

func newScheduledDir(t *testing.T, retain int) *scheduledDir {
	t.Helper()
	return &scheduledDir{savingCluster: &savingCluster{BusyReplica: snapshottest.NewBusyReplica("c")}, path: t.TempDir(), retain: retain}
}

// start runs the schedule of a new process.
func (d *scheduledDir) start(t *testing.T) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	d.schedule = NewSchedule(d.savingCluster, config.Snapshots{Path: d.path, Interval: time.Hour, Retain: d.retain}, hclog.NewNullLogger())
	go d.schedule.Run(ctx, nil)
	return func() { cancel(); synctest.Wait() }
}

// after lets time pass, and returns the files. The last one must have the present settings.
func (d *scheduledDir) after(t *testing.T, pause time.Duration, count int) []string {
	t.Helper()
	synctest.Sleep(pause)
	files := must.Value(filepath.Glob(d.path + "/slim-cp-*.snapshot"))
	if len(files) != count || must.Value(snapshotfile.Inspect(files[count-1])).Settings != d.View().SettingsHash() {
		t.Fatalf("the files are %q, want %d with the settings in the last", files, count)
	}
	return files
}

func TestOperatorsChangesPushNoScheduledFileOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newScheduledDir(t, 3)
		stop := d.start(t)
		d.after(t, 2*time.Minute, 1)
		d.RegisterNode()
		d.after(t, 10*time.Minute, 1)
		scheduled := d.after(t, time.Hour, 2)
		for _, count := range []int{3, 4, 5, 5, 5} {
			d.addSegment()
			if files := d.after(t, time.Minute, count); !slices.Equal(files[:2], scheduled) {
				t.Fatalf("the files are %q, after %q", files, scheduled)
			}
			stop() // The next process must tell the two kinds of file apart.
			stop = d.start(t)
		}
		defer stop()
		d.after(t, time.Minute, 5)
		for _, count := range []int{6, 6, 3} { // The files of changes go with the last scheduled file before them.
			d.RegisterNode()
			d.after(t, time.Hour, count)
		}
	})
}

func TestTheSnapshotOfAMistakeKeepsTheOneBeforeIt(t *testing.T) {
	for _, retain := range []int{1, 24} {
		synctest.Test(t, func(t *testing.T) {
			d := newScheduledDir(t, retain)
			defer d.start(t)()
			d.after(t, 2*time.Minute, 1)
			d.addSegment()
			good := d.after(t, time.Minute, 2)
			d.addSegment()
			if files := d.after(t, time.Minute, 3); !slices.Equal(files[:2], good) {
				t.Errorf("retain %d: the files are %q, after %q", retain, files, good)
			}
		})
	}
}

func TestAFailedSaveIsRepeated(t *testing.T) {
	for name, makeDue := range map[string]func(*scheduledDir){
		"after a change": (*scheduledDir).addSegment,
		"at the interval": func(d *scheduledDir) {
			d.RegisterNode()
			synctest.Sleep(time.Hour)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newScheduledDir(t, 24)
				defer d.start(t)()
				d.after(t, 2*time.Minute, 1)
				d.isDamaged.Store(true)
				makeDue(d)
				synctest.Sleep(20 * time.Minute)
				if failures := d.schedule.failures.Load(); !d.schedule.Status().GetFailing() || failures < 20 || failures > 25 {
					t.Errorf("%d attempts have failed in 20 minutes, and the status is %v", failures, d.schedule.Status())
				}
				d.isDamaged.Store(false)
				d.after(t, time.Minute, 2)
				if status := d.schedule.Status(); status.GetFailing() {
					t.Errorf("the status is %v", status)
				}
			})
		})
	}
}
