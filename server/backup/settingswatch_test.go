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
	"github.com/slim-cp/slim-cp/test/rig/bubble"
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
			bubble.PassAndSettle(6 * time.Second)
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

func TestOperatorsChangesPushNoScheduledFileOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dir := &savingCluster{BusyReplica: snapshottest.NewBusyReplica("c")}, t.TempDir()
		run := func() (stop func()) {
			ctx, cancel := context.WithCancel(t.Context())
			go NewSchedule(c, config.Snapshots{Path: dir, Interval: time.Hour, Retain: 2}, hclog.NewNullLogger()).Run(ctx, nil)
			return func() { cancel(); synctest.Wait() }
		}
		after := func(pause time.Duration, count int) []string {
			t.Helper()
			bubble.PassAndSettle(pause)
			files := must.Value(filepath.Glob(dir + "/*.snapshot"))
			if len(files) != count || must.Value(snapshotfile.Inspect(files[count-1])).Settings != c.View().SettingsHash() {
				t.Fatalf("the files are %q, want %d with the settings in the last", files, count)
			}
			return files
		}
		stop := run()
		after(2*time.Minute, 1)
		c.RegisterNode()
		after(10*time.Minute, 1)
		scheduled := after(time.Hour, 2)
		for range 5 {
			c.addSegment()
			if files := after(time.Minute, 3); !slices.Equal(files[:2], scheduled) {
				t.Fatalf("the files are %q, after %q", files, scheduled)
			}
		}
		scheduled = after(time.Hour, 2)
		stop()
		defer run()()
		if files := after(time.Minute-time.Second, 2); !slices.Equal(files, scheduled) {
			t.Errorf("a restart has saved %q", files)
		}
	})
}
