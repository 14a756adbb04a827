package cli

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/server/backup/bucket"
	"github.com/slim-cp/slim-cp/test/rig/hung"
	"github.com/slim-cp/slim-cp/test/rig/s3stub"
)

func TestTheTimeoutEndsTheWaitForAProfile(t *testing.T) {
	isolate(t)
	storage, profiles := s3stub.New(t), filepath.Join(t.TempDir(), "credentials")
	storage.Start()
	storage.SetEnvironment(t)
	for name, value := range map[string]string{
		"AWS_SHARED_CREDENTIALS_FILE": profiles, "AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "",
	} {
		t.Setenv(name, value)
	}
	hung.Pipe(t, profiles)
	wantParts(t, runLine(t, "", "snapshot list s3://backups --timeout 50ms", ExitFailed).stderr, "s3://backups", "credentials")
}

func TestSeveralHistoriesAreShownAndNoneIsChosen(t *testing.T) {
	isolate(t)
	bucketWith(t, 900, 410)
	for _, line := range []string{"snapshot inspect s3://backups", "snapshot restore --force s3://backups"} {
		wantParts(t, runLine(t, serve(t, &stub{}), line, ExitFailed).stderr, "it has 2 histories", "-000000000900-", "-000000000410-")
	}
}

func TestClusterStatusNamesTheReplicaWhoseScheduleFails(t *testing.T) {
	lines := backupLines([]*slimcppb.ReplicaStatus{
		{Name: "cp-1", Snapshots: &slimcppb.SnapshotSchedule{}},
		{Name: "cp-2", Snapshots: &slimcppb.SnapshotSchedule{Failing: true}},
	})
	if len(lines) != 1 || !strings.HasPrefix(lines[0], "cp-2 cannot save") {
		t.Errorf("the lines are %q", lines)
	}
}

// bucketWith fills s3://backups with an empty state under each index, stored an hour apart.
func bucketWith(t *testing.T, indexes ...uint64) {
	storage, content := s3stub.New(t), savedState(t)
	storage.Start()
	storage.SetEnvironment(t)
	for i, index := range indexes {
		stored := time.Now().Add(time.Duration(i) * time.Hour)
		url := bucket.ObjectURL("s3://backups", content, fsm.SnapshotInfo{ClusterID: "c1", Index: index}, stored, false)
		storage.Store(url, content, stored)
	}
}
