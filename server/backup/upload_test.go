package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/server/backup/snapshottest"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// uploads is a running Uploader with a storage in memory.
type uploads struct {
	*Uploader
	cluster *savingCluster
	stop    func()

	mu       sync.Mutex
	fault    func(context.Context, config.S3) error
	stored   []string // URLs
	attempts int
	log      bytes.Buffer
}

// savingCluster is an idle replica, whose snapshots can be spoiled.
type savingCluster struct {
	snapshottest.BusyReplica
	isDamaged atomic.Bool
}

func (c *savingCluster) SaveSnapshot(_ context.Context, w io.Writer) (fsm.SnapshotInfo, error) {
	var content bytes.Buffer
	err := c.View().Snapshot().Write(&content)
	if c.isDamaged.Load() {
		content.Bytes()[content.Len()/2] ^= 1
	}
	_, _ = content.WriteTo(w)
	return fsm.SnapshotInfo{}, err
}

var hourly = config.Snapshots{Interval: time.Hour, Retain: 2, S3: config.S3{URL: "s3://backups/prod"}}

func withUploads(t *testing.T, settings config.Snapshots, test func(*testing.T, *uploads)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		u := &uploads{cluster: &savingCluster{BusyReplica: snapshottest.NewBusyReplica("c")}}
		u.Uploader = NewUploader(u.cluster, settings, hclog.New(&hclog.LoggerOptions{Output: &u.log, Mutex: &u.mu}))
		u.put = u.store
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { u.Run(ctx) })
		u.stop = func() { cancel(); running.Wait() }
		defer u.stop()
		test(t, u)
	})
}

func (u *uploads) store(ctx context.Context, to config.S3, url string, _ []byte) error {
	u.mu.Lock()
	u.attempts++
	fault := u.fault
	u.mu.Unlock()
	if fault != nil {
		if err := fault(ctx, to); err != nil {
			return err
		}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.stored = append(u.stored, url)
	return nil
}

func (u *uploads) failWith(fault func(context.Context, config.S3) error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.fault = fault
}

func refuse(context.Context, config.S3) error { return errors.New("AccessDenied") }

// after lets some time pass, and checks how many objects there are, and the problem in the status.
func (u *uploads) after(t *testing.T, pause time.Duration, objects int, problem string) {
	t.Helper()
	<-time.After(pause)
	synctest.Wait()
	u.mu.Lock() // The passing of time does not order this read before the next upload.
	defer u.mu.Unlock()
	if got := u.Status().GetProblem(); len(u.stored) != objects || !strings.Contains(got, problem) || (got == "") != (problem == "") {
		t.Fatalf("%d objects and the problem %q, want %d and %q", len(u.stored), got, objects, problem)
	}
}

func TestAnUnchangedStateIsUploadedSoonAndThenAtEachInterval(t *testing.T) {
	withUploads(t, hourly, func(t *testing.T, u *uploads) {
		before := scrape.Collect(t, u.Collectors()...)
		if u.after(t, checkInterval-1, 0, ""); u.Status().AgeMs != nil {
			t.Errorf("before the first upload the status is %v", u.Status())
		}
		u.after(t, 1, 1, "")
		scrape.WantRise(t, "slimcp_snapshots_last_uploaded_timestamp_seconds", before, scrape.Collect(t, u.Collectors()...))
		if u.after(t, 59*time.Minute, 1, ""); u.Status().GetAgeMs() != 59*60_000 {
			t.Errorf("the status is %v", u.Status())
		}
		u.after(t, 23*time.Hour+time.Minute, 25, "")
	})
}

func TestAFailedUploadIsReportedAndRepeatedEverMoreRarely(t *testing.T) {
	withUploads(t, hourly, func(t *testing.T, u *uploads) {
		u.failWith(refuse)
		before := scrape.Collect(t, u.Collectors()...)
		u.after(t, checkInterval, 0, "AccessDenied")
		scrape.WantRise(t, "slimcp_snapshots_upload_failures_total", before, scrape.Collect(t, u.Collectors()...))
		if u.after(t, time.Hour, 0, "AccessDenied"); u.attempts != 11 { // after 0, 10, 30, 70, 150, 310 and 630 s, and then every 600 s
			t.Errorf("%d attempts", u.attempts)
		}
		u.failWith(nil)
		u.after(t, lastRetryDelay, 1, "")
		u.failWith(refuse)
		u.after(t, time.Hour-time.Duration(u.Status().GetAgeMs())*time.Millisecond, 1, "AccessDenied")
		u.failWith(nil)
		u.after(t, firstRetryDelay, 2, "") // A success has ended the back-off.
	})
}

func TestADamagedSnapshotIsNotUploaded(t *testing.T) {
	withUploads(t, hourly, func(t *testing.T, u *uploads) {
		u.cluster.isDamaged.Store(true)
		u.after(t, time.Minute, 0, "snapshot")
	})
}

func TestAnUploadThatHangsFailsAndDoesNotPileUp(t *testing.T) {
	withUploads(t, hourly, func(t *testing.T, u *uploads) {
		released := make(chan struct{})
		defer close(released)
		u.failWith(func(context.Context, config.S3) error { <-released; return errors.New("too late") })
		u.after(t, 11*time.Minute, 0, filecall.ErrHung.Error())
		if u.after(t, 3*time.Hour, 0, filecall.ErrHung.Error()); u.attempts != 1 {
			t.Errorf("%d calls hang", u.attempts)
		}
	})
}

func TestAReloadTurnsUploadsOnAndOffAndTriesANewKeyAtOnce(t *testing.T) {
	withUploads(t, config.Snapshots{Interval: time.Hour}, func(t *testing.T, u *uploads) {
		u.failWith(func(ctx context.Context, to config.S3) error {
			if to.AccessKeyID != "new" {
				return refuse(ctx, to)
			}
			return nil
		})
		if u.after(t, 2*time.Hour, 0, ""); u.Status() != nil {
			t.Errorf("without a bucket the status is %v", u.Status())
		}
		off, settings := scrape.Collect(t, u.Collectors()...), hourly.S3
		u.Reload(settings)
		scrape.WantRise(t, "slimcp_snapshots_upload_interval_seconds", off, scrape.Collect(t, u.Collectors()...))
		u.after(t, time.Hour, 0, "AccessDenied")
		settings.AccessKeyID = "new"
		u.Reload(settings)
		u.after(t, 0, 1, "")
		u.Reload(settings)
		u.after(t, time.Minute, 1, "")
		u.Reload(config.S3{})
		u.after(t, 2*time.Hour, 1, "")
	})
}

func TestEveryReplicaUploadsSoonAfterARestore(t *testing.T) {
	withUploads(t, hourly, func(t *testing.T, u *uploads) {
		u.after(t, time.Minute, 1, "")
		var saved, restored bytes.Buffer
		err := u.cluster.View().Snapshot().Write(&saved)
		if err == nil {
			_, err = fsm.RewriteSnapshot(&restored, &saved, u.cluster.View(), fsm.RestoreOptions{Now: time.Now()})
		}
		if err = errors.Join(err, u.cluster.Restore(&restored)); err != nil {
			t.Fatal(err)
		}
		if u.after(t, checkInterval, 2, ""); !strings.Contains(u.stored[1], "/000002-") {
			t.Errorf("uploaded %v", u.stored)
		}
	})
}

func TestAStateWithAPlaintextSecretIsNotUploaded(t *testing.T) {
	withUploads(t, hourly, func(t *testing.T, u *uploads) {
		setSecret := func(keyID string) {
			secret := &slimcppb.GroupSecret{Group: "berlin", Secret: bytes.Repeat([]byte("s"), 80), KeyId: keyID}
			fleet := fleetdoc.Defaults()
			fleet.RegistrationAuth, fleet.Secrets = fsm.SharedSecret, []*slimcppb.GroupSecret{secret}
			set := &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: fleet}}
			u.cluster.Commit(&slimcppb.Command{Payload: set})
		}
		setSecret("")
		u.after(t, time.Hour, 0, "set encryption.keys")
		if url := u.queueReplaced(nil, u.cluster.View().Snapshot().Info()); url != "" {
			t.Errorf("the state before a restore goes to %s", url)
		}
		setSecret("key")
		u.after(t, 10*time.Minute, 1, "")
	})
}

func TestAReloadDoesNotWaitForTheStorageOfTheOldSettings(t *testing.T) {
	withUploads(t, hourly, func(t *testing.T, u *uploads) {
		u.failWith(func(ctx context.Context, to config.S3) error {
			if to.Endpoint == "" {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		u.after(t, time.Minute, 0, "")
		settings := hourly.S3
		settings.Endpoint = "http://127.0.0.1"
		u.Reload(settings)
		if u.after(t, 0, 1, ""); u.failures.Load() != 0 || strings.Contains(u.log.String(), "ERROR") {
			t.Errorf("%d failures, and the log is %s", u.failures.Load(), u.log.String())
		}
	})
}

func TestAnUploadThatBeginsAMomentLateDoesNotDoubleTheInterval(t *testing.T) {
	withUploads(t, config.Snapshots{Interval: checkInterval}, func(t *testing.T, u *uploads) {
		<-time.After(time.Millisecond)
		u.Reload(hourly.S3)
		u.after(t, checkInterval, 2, "")
	})
}

func TestAReloadRepeatsAFailedUploadAndANewURLBeginsWithoutAnAge(t *testing.T) {
	withUploads(t, hourly, func(t *testing.T, u *uploads) {
		u.failWith(refuse)
		u.after(t, time.Hour, 0, "AccessDenied")
		u.failWith(nil)
		u.Reload(hourly.S3)
		u.after(t, 0, 1, "")
		u.failWith(refuse)
		u.Reload(config.S3{URL: "s3://other"})
		if u.after(t, 0, 1, "AccessDenied"); u.Status().AgeMs != nil {
			t.Errorf("the status of the new URL is %v", u.Status())
		}
	})
}

func TestNeitherAMissingLeaderNorAStopIsAnErrorOfTheStorage(t *testing.T) {
	withUploads(t, hourly, func(t *testing.T, u *uploads) {
		u.failWith(func(context.Context, config.S3) error { return cluster.ErrNoLeader })
		u.after(t, checkInterval, 0, cluster.ErrNoLeader.Error())
		u.failWith(func(ctx context.Context, _ config.S3) error { <-ctx.Done(); return ctx.Err() })
		u.after(t, time.Minute, 0, cluster.ErrNoLeader.Error())
		if u.stop(); strings.Contains(u.log.String(), "ERROR") {
			t.Errorf("the log is %s", u.log.String())
		}
	})
}

func TestAReplicaThatIsNoMemberUploadsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := NewUploader(&savingCluster{Store: fsm.New()}, hourly, hclog.NewNullLogger())
		u.put = func(context.Context, config.S3, string, []byte) error { return nil }
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if u.Run(ctx); u.Status().AgeMs != nil || u.Status().GetProblem() != "" {
			t.Errorf("the status is %v", u.Status())
		}
	})
}

// An alert compares the time since the last upload with the interval.
func TestTheMetricsGiveTheIntervalAndTheLastSuccessfulUploadInSeconds(t *testing.T) {
	withUploads(t, hourly, func(t *testing.T, u *uploads) {
		wantMetrics := func(when string, uploadedAtSeconds int64) {
			t.Helper()
			series := scrape.Collect(t, u.Collectors()...).Series
			if series["slimcp_snapshots_last_uploaded_timestamp_seconds"] != float64(uploadedAtSeconds) ||
				series["slimcp_snapshots_upload_interval_seconds"] != 3600 {
				t.Errorf("%s, the metrics are %v, want an upload at %d and an interval of 3600", when, series, uploadedAtSeconds)
			}
		}
		wantMetrics("at the start", 0)
		u.after(t, checkInterval, 1, "")
		uploadedAt := time.Now()
		wantMetrics("after an upload", uploadedAt.Unix())
		u.failWith(refuse)
		u.after(t, time.Hour, 1, "AccessDenied")
		wantMetrics("after a failure", uploadedAt.Unix())
	})
}
