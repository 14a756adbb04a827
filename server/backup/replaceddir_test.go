package backup

import (
	"os"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/server/backup/snapshottest"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// displacedReplica has a data directory that another has replaced.
type displacedReplica struct{ snapshottest.BusyReplica }

func (displacedReplica) CheckMayWrite(string) error { return cluster.ErrDirReplaced }

func TestNothingIsSavedInADirectoryThatHasReplacedTheReplicas(t *testing.T) {
	replica, logger := displacedReplica{snapshottest.NewBusyReplica("c")}, hclog.NewNullLogger()
	settings := config.Snapshots{Path: t.TempDir(), Interval: time.Hour, Retain: 2}
	must.Succeed(t, os.WriteFile(settings.Path+"/scheduled.1.tmp", nil, 0o600))
	schedule := NewSchedule(replica, settings, logger)
	schedule.removeLeftovers()
	err := schedule.attempt(t.Context(), false)
	replaced := NewReplacedStates(settings, NewUploader(replica, settings, logger), logger).Save(replica.View().Snapshot())
	if files := must.Value(os.ReadDir(settings.Path)); err == nil || replaced.GetFile() != "" || len(files) != 1 {
		t.Errorf("the schedule ends with %v, the state before a restore is %v, and the files are %v", err, replaced, files)
	}
}
