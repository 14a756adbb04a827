package backup

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/test/rig/s3stub"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/snapshotfile"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/server/backup/snapshottest"
)

func withReplacedStates(t *testing.T, settings config.Snapshots, test func(*testing.T, *uploads, *ReplacedStates)) {
	t.Helper()
	settings.Path = filepath.Join(t.TempDir(), "saved")
	withUploads(t, settings, func(t *testing.T, u *uploads) {
		test(t, u, NewReplacedStates(settings, u.Uploader, hclog.NewNullLogger()))
	})
}

func TestAReplacedStateIsSavedAtOnceAndUploadedWhenTheStorageReturns(t *testing.T) {
	withReplacedStates(t, hourly, func(t *testing.T, u *uploads, r *ReplacedStates) {
		u.failWith(refuse)
		var urls []string
		for range maxQueuedUploads + 1 {
			saved := r.Save(u.cluster.View().Snapshot())
			if info, err := snapshotfile.Inspect(saved.GetFile()); err != nil || info.ClusterID != "c" || saved.GetProblem() != "" {
				t.Fatalf("%v: %v", saved, err)
			}
			urls = append(urls, saved.GetUrl())
			u.after(t, time.Second, 0, "AccessDenied")
		}
		u.failWith(nil)
		u.after(t, time.Minute, maxQueuedUploads+1, "")
		u.mu.Lock()
		want := append(slices.Clone(u.stored[:maxQueuedUploads]), "")
		if !slices.Equal(urls, want) || !strings.HasSuffix(urls[0], ".before-restore.snapshot") {
			t.Errorf("the answers name %q, and the bucket has %q", urls, u.stored)
		}
		u.mu.Unlock()
		u.after(t, time.Hour, maxQueuedUploads+2, "")
	})
}

func TestARestoreWaitsOnlyBrieflyForADirectoryThatHangs(t *testing.T) {
	withReplacedStates(t, hourly, func(t *testing.T, u *uploads, r *ReplacedStates) {
		release, began := snapshottest.Hang(r), time.Now()
		saved := r.Save(u.cluster.View().Snapshot())
		if time.Since(began) != replacedWait || saved.GetFile() != "" || saved.GetProblem() != filecall.ErrHung.Error() {
			t.Errorf("after %v: %v", time.Since(began), saved)
		}
		if synctest.Wait(); !slices.Contains(u.stored, saved.GetUrl()) {
			t.Errorf("the bucket has %v, and not %s", u.stored, saved.GetUrl())
		}
		release()
	})
}

func TestARestoreIsToldWhyNothingIsSaved(t *testing.T) {
	withReplacedStates(t, config.Snapshots{}, func(t *testing.T, u *uploads, r *ReplacedStates) {
		saved := r.Save(u.cluster.View().Snapshot())
		if saved.GetFile()+saved.GetUrl() != "" || !strings.Contains(saved.GetProblem(), "off") {
			t.Errorf("without a schedule: %v", saved)
		}
	})
	withReplacedStates(t, config.Snapshots{Interval: time.Hour}, func(t *testing.T, u *uploads, r *ReplacedStates) {
		if err := os.WriteFile(r.settings.Path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		saved := r.Save(u.cluster.View().Snapshot())
		if saved.GetFile()+saved.GetUrl() != "" || !strings.Contains(saved.GetProblem(), "not a directory") {
			t.Errorf("without a directory: %v", saved)
		}
	})
}

func TestReplacedStatesOutlastTheScheduleAndLaterRestoresForAMonth(t *testing.T) {
	withReplacedStates(t, config.Snapshots{Interval: 24 * time.Hour, Retain: 2}, func(t *testing.T, u *uploads, r *ReplacedStates) {
		u.stop()
		var files []string
		restoreAfter := func(pause time.Duration, want ...bool) {
			t.Helper()
			<-time.After(pause)
			files = append(files, r.Save(u.cluster.View().Snapshot()).GetFile())
			for i, isKept := range want {
				if _, err := os.Stat(files[i]); (err == nil) != isKept {
					t.Errorf("after restore %d, the file of restore %d: %v", len(files), i+1, err)
				}
			}
		}
		for range 4 {
			restoreAfter(time.Hour)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Hour)
		defer cancel()
		schedule := config.Snapshots{Path: r.settings.Path, Interval: time.Hour, Retain: 3}
		NewSchedule(u.cluster.BusyReplica, schedule, hclog.NewNullLogger()).Run(ctx, nil)
		if all, err := os.ReadDir(r.settings.Path); len(all) != 4+3 {
			t.Errorf("%d files after ten scheduled snapshots: %v", len(all), err)
		}
		restoreAfter(29*24*time.Hour, true, true, true, true, true)
		restoreAfter(2*24*time.Hour, false, false, false, true, true, true)
	})
}

// A key that may not overwrite is refused for ever if the answer to its first attempt was lost.
func TestAReplacedStateThatIsRefusedDoesNotHoldBackThePresentOne(t *testing.T) {
	withReplacedStates(t, hourly, func(t *testing.T, u *uploads, r *ReplacedStates) {
		synctest.Wait()
		u.put = func(ctx context.Context, to config.S3, url string, content []byte) error {
			if strings.Contains(url, "before-restore") {
				return refuse(ctx, to)
			}
			return u.store(ctx, to, url, content)
		}
		r.Save(u.cluster.View().Snapshot())
		u.after(t, 0, 1, "AccessDenied")
	})
}

func TestAReplacedStateFollowsACorrectedURL(t *testing.T) {
	withReplacedStates(t, hourly, func(t *testing.T, u *uploads, r *ReplacedStates) {
		u.failWith(refuse)
		saved := r.Save(u.cluster.View().Snapshot())
		u.after(t, time.Second, 0, "AccessDenied")
		u.failWith(nil)
		u.Reload(config.S3{URL: "s3://corrected/"})
		if u.after(t, 0, 2, ""); u.stored[0] != strings.Replace(saved.GetUrl(), "backups/prod", "corrected", 1) {
			t.Errorf("the answer names %s, and the bucket has %q", saved.GetUrl(), u.stored)
		}
	})
}

func TestARestoreRemovesLeftoversButNoFileOfAnOperator(t *testing.T) {
	withReplacedStates(t, config.Snapshots{Interval: time.Hour, Retain: 1}, func(t *testing.T, u *uploads, r *ReplacedStates) {
		first := r.Save(u.cluster.View().Snapshot()).GetFile()
		isKept := map[string]bool{
			filepath.Join(r.settings.Path, "scheduled.123.tmp"): true, // The schedule may be writing it.
			first + ".123.tmp": false,
			filepath.Join(r.settings.Path, "before-restore-19990101T000000Z-mine.snapshot"): true,
			filepath.Join(r.settings.Path, "before-restore-notes"):                          true,
		}
		for path := range isKept {
			if err := os.WriteFile(path, nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		r.Save(u.cluster.View().Snapshot())
		for path, want := range isKept {
			if _, err := os.Stat(path); (err == nil) != want {
				t.Errorf("%s: %v", path, err)
			}
		}
	})
}

// The operator does not know the replica's working directory.
func TestAReplacedStateIsNamedByItsWholePathInAPrivateDirectory(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	settings := config.Snapshots{Path: "saved", Interval: time.Hour, Retain: 1}
	withUploads(t, settings, func(t *testing.T, u *uploads) {
		u.cluster.Commit(&slimcppb.Command{Payload: &slimcppb.Command_AddSegment{AddSegment: &slimcppb.AddSegment{Name: "a"}}})
		saved := NewReplacedStates(settings, u.Uploader, hclog.NewNullLogger()).Save(u.cluster.View().Snapshot())
		if want := filepath.Join(dir, "saved", "before-restore-20000101T000000Z-000001-000000000002.snapshot"); saved.GetFile() != want {
			t.Errorf("the answer is %v, want the file %s", saved, want)
		}
		info, err := os.Stat(settings.Path)
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode().Perm() != 0o700 {
			t.Errorf("the directory has the mode %v", info.Mode())
		}
	})
}

// The storage has taken the first write, whose answer was lost, and refuses a second.
func TestAReplacedStateGetsAnotherNameIfItsOwnIsRefused(t *testing.T) {
	stub := s3stub.New(t)
	stub.Start()
	settings := hourly
	settings.S3 = config.S3{URL: "s3://backups", Endpoint: stub.URL, Region: "r", AccessKeyID: s3stub.KeyID, SecretAccessKey: s3stub.Secret}
	u := NewUploader(snapshottest.NewBusyReplica("c"), settings, hclog.NewNullLogger())
	taken := u.queueReplaced([]byte("state"), fsm.SnapshotInfo{ClusterID: "c"})
	stub.Intercept(func(w http.ResponseWriter, r *http.Request) (isRefused bool) {
		if isRefused = "s3:/"+r.URL.Path == taken; isRefused {
			s3stub.Refuse(w, http.StatusForbidden, "AccessDenied", "no")
		}
		return isRefused
	})
	if u.attempt(t.Context()) || !u.attempt(t.Context()) || len(stub.Objects()) != 3 {
		t.Errorf("the status is %v, with %d objects", u.Status(), len(stub.Objects()))
	}
}
