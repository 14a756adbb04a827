package cli

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/server/backup/bucket"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
	"github.com/slim-cp/slim-cp/test/rig/hung"
	"github.com/slim-cp/slim-cp/test/rig/must"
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
	clitest.WantParts(t, runLine(t, "", "snapshot list s3://backups --timeout 50ms", exit.Failed).Stderr, "s3://backups", "credentials")
}

func TestSeveralHistoriesAreShownAndNoneIsChosen(t *testing.T) {
	isolate(t)
	bucketWith(t, 900, 410)
	for _, line := range []string{"snapshot inspect s3://backups", "snapshot restore --force s3://backups"} {
		clitest.WantParts(t, runLine(t, serve(t, &stub{}), line, exit.Failed).Stderr, "it has 2 histories", "-000000000900-", "-000000000410-")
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
func bucketWith(t *testing.T, indexes ...uint64) *s3stub.Storage {
	storage, content := s3stub.New(t), savedState(t)
	storage.Start()
	storage.SetEnvironment(t)
	for i, index := range indexes {
		stored := time.Now().Add(time.Duration(i) * time.Hour)
		url := bucket.ObjectURL("s3://backups", content, fsm.SnapshotInfo{ClusterID: "c1", Index: index}, bucket.Origin{At: stored})
		storage.Store(url, content, stored)
	}
	return storage
}

func TestAnObjectMayHaveAnyName(t *testing.T) {
	isolate(t)
	bucketWith(t).Store("s3://backups/by-hand/state.snap", savedState(t), time.Now())
	clitest.WantParts(t, runLine(t, "", "snapshot inspect s3://backups/by-hand/state.snap", exit.Done).Stdout, "Snapshot s3://backups/by-hand/state.snap")
	clitest.WantParts(t, runLine(t, "", "snapshot inspect s3://backups/by-hand", exit.Failed).Stderr, "no replica has uploaded")
}

// The file's other references and its key are on the replica's machine.
func TestACommandReachesTheBucketWithAReplicasFile(t *testing.T) {
	isolate(t)
	storage, file := bucketWith(t, 1), filepath.Join(t.TempDir(), "slim-cp.yaml")
	t.Setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:1")
	const elsewhere = `"${file:/nowhere/a}"`
	must.Succeed(t, os.WriteFile(file, []byte("encryption: {keys: ["+elsewhere+"]}\ncluster: {snapshots: {s3: {url: s3://backups, endpoint: "+storage.URL+
		", access_key_id: "+elsewhere+", secret_access_key: "+elsewhere+"}}}"), 0o600))
	clitest.WantParts(t, runLine(t, "", "snapshot list s3://backups --addressing path --replica-config "+file, exit.Done).Stdout, "1 snapshot")
	runLine(t, "", "snapshot list s3://backups --addressing dns", exit.Usage)
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	clitest.WantParts(t, runLine(t, "", "snapshot list s3://backups --replica-config "+file, exit.Failed).Stderr, "no credentials")
	for content, want := range map[string]string{"cluster: {}": "has no cluster.snapshots.s3", "cluster: {snapshots: {s3: {endpoint: " + elsewhere + "}}}": "/nowhere/a"} {
		must.Succeed(t, os.WriteFile(file, []byte(content), 0o600))
		clitest.WantParts(t, runLine(t, "", "snapshot list s3://backups --replica-config "+file, exit.Failed).Stderr, want)
	}
}

func TestALargeStreamIsKeptInAFile(t *testing.T) {
	content := bytes.Repeat([]byte("0123456"), spoolMemoryBytes/7+10_000)
	kept := &spool{from: bytes.NewReader(content)}
	defer kept.close()
	must.Value(io.Copy(io.Discard, kept))
	if again := must.Value(io.ReadAll(io.NewSectionReader(kept.content(), 0, kept.size))); kept.memory != nil || !bytes.Equal(again, content) {
		t.Errorf("%d bytes are in memory, and %d of %d are kept", len(kept.memory), len(again), len(content))
	}
	kept.size, kept.from = 4<<30, strings.NewReader("more")
	if _, err := io.Copy(io.Discard, kept); err == nil {
		t.Error("a stream over the limit is kept")
	}
}

func TestALargeStreamLeavesNoFile(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	kept := &spool{from: strings.NewReader("more"), size: spoolMemoryBytes}
	defer kept.close()
	must.Value(io.Copy(io.Discard, kept))
	if left := must.Value(os.ReadDir(dir)); kept.file == nil || len(left) > 0 {
		t.Errorf("the file is %v, and TMPDIR has %v", kept.file, left)
	}
}

func TestAnErrorSaysThatTheNewestSnapshotIsDamaged(t *testing.T) {
	isolate(t)
	storage, whole := bucketWith(t), savedState(t)
	store := func(leadership uint32, index uint64, content []byte) {
		info := fsm.SnapshotInfo{ClusterID: "c1", Index: index, Lineage: fsm.Lineage{{Id: leadership}}}
		storage.Store(bucket.ObjectURL("s3://backups", content, info, bucket.Origin{ReplicaID: "cp-1", At: time.Now()}), content, time.Now())
	}
	store(2, 900, whole[:len(whole)-1])
	clitest.WantParts(t, runLine(t, "", "snapshot inspect s3://backups", exit.Failed).Stderr, "the newest snapshot, s3://backups/c1/", "names the others")
	store(1, 410, whole) // Only the damaged object could tell whether it continues this one.
	clitest.WantParts(t, runLine(t, "", "snapshot inspect s3://backups", exit.Failed).Stderr, "cannot tell which snapshot is the newest")
}

func TestAnErrorThatTheAddressingMayCauseNamesItsFlag(t *testing.T) {
	isolate(t)
	storage := bucketWith(t)
	for code, want := range map[string]bool{"PathStyleDomainForbidden": true, "NoSuchBucket": true, "AccessDenied": false} {
		storage.Override(func(w http.ResponseWriter, _ *http.Request) { s3stub.Refuse(w, http.StatusForbidden, code, "no") })
		for _, line := range []string{"snapshot list s3://backups", "snapshot inspect s3://backups/a.snapshot"} {
			if said := runLine(t, "", line, exit.Failed).Stderr; strings.Contains(said, "--addressing") != want {
				t.Errorf("%s says %s", line, said)
			}
		}
	}
}
