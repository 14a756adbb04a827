package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/cluster/snapshotfile"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/internal/text/shorten"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/server/backup/bucket"
)

const (
	// checkInterval is how often an Uploader checks whether an upload is due. It is also the time to the
	// first one, so an operator learns at once of a wrong setting.
	checkInterval = 5 * time.Second
	// firstRetryDelay doubles with each failure, up to lastRetryDelay.
	firstRetryDelay, lastRetryDelay = 10 * time.Second, 10 * time.Minute
	// maxQueuedUploads bounds the replaced states that wait in memory for their upload.
	maxQueuedUploads = 4
	// maxProblemBytes bounds the reason of a failure in the status, which all replicas exchange.
	maxProblemBytes = 800
	// longestUpload bounds one attempt.
	longestUpload = 10 * time.Minute
)

// Replica is what an Uploader needs of a replica.
type Replica interface {
	Source
	ReplicaID() string
}

// Uploader uploads the state to S3-compatible storage at each interval, and soon after operators' changes.
//
// It runs on every replica, so an election changes nothing, and each replica's key is proven. It uploads
// an unchanged state too, or the bucket's lifecycle rule would expire the last copy of an idle cluster.
type Uploader struct {
	replica  Replica
	interval time.Duration
	logger   hclog.Logger
	put      func(ctx context.Context, to config.S3, url string, content []byte) error
	failures atomic.Uint64

	mu       sync.Mutex
	settings config.S3
	// wakeUp makes the next upload due at once.
	wakeUp chan struct{}
	// endAttempt cancels the last attempt.
	endAttempt func()
	queued     []upload  // the states that restores have replaced, the oldest first
	uploadedAt time.Time // zero if there was no upload to the present URL
	namedAt    time.Time // the time in the last name
	problem    string    // why the last attempt has failed
}

// upload is a verified snapshot, and its name below the URL of the settings.
type upload struct {
	name    string // begins with a slash
	content []byte
	info    fsm.SnapshotInfo
}

func (u upload) url(settings config.S3) string { return strings.TrimRight(settings.URL, "/") + u.name }

// NewUploader returns an uploader that has uploaded nothing.
func NewUploader(replica Replica, settings config.Snapshots, logger hclog.Logger) *Uploader {
	return &Uploader{
		replica: replica, interval: settings.Interval, logger: logger, settings: settings.S3,
		put: putInBucket, wakeUp: make(chan struct{}, 1), endAttempt: func() {},
	}
}

func putInBucket(ctx context.Context, to config.S3, url string, content []byte) error {
	storage, err := bucket.Open(ctx, bucket.ForReplica(to))
	if err != nil {
		return err
	}
	defer storage.Close()
	return storage.Put(ctx, url, content)
}

// Settings returns the settings in effect.
func (u *Uploader) Settings() config.S3 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.settings
}

// Reload replaces the settings. If they differ or the last upload has failed, it uploads at once, which
// shows whether they work. An attempt with the old settings ends, since its storage may hang.
func (u *Uploader) Reload(settings config.S3) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if settings != u.settings || u.problem != "" {
		sleep.Wake(u.wakeUp)
	}
	if settings != u.settings {
		u.endAttempt()
	}
	if settings.URL != u.settings.URL {
		u.uploadedAt, u.problem = time.Time{}, ""
	}
	u.settings = settings
}

// IsOn reports whether the replica uploads its state.
func (u *Uploader) IsOn() bool { return u.isOn(u.Settings()) }

func (u *Uploader) isOn(settings config.S3) bool { return u.interval > 0 && settings.URL != "" }

// Run uploads at each interval until the context ends, and sooner after a failure or operators' changes.
// It also uploads after a restore, so that the replaced state does not stay the newest in the bucket.
func (u *Uploader) Run(ctx context.Context) {
	if u.interval <= 0 {
		return
	}
	var due time.Time
	var generation uint64 // at the last attempt
	var changes settingsWatch
	retryDelay, tick := firstRetryDelay, min(checkInterval, u.interval)
	for ticks := time.Tick(tick); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		case <-u.wakeUp:
			due, retryDelay = time.Time{}, firstRetryDelay
		}
		view, began := u.replica.View(), time.Now()
		isDue := changes.isDue(view) || !began.Before(due) || view.Generation() != generation
		if !isDue || view.ClusterID() == "" {
			continue
		}
		generation = view.Generation()
		changes.markSaved(changes.seen) // A failed attempt is repeated in any case.
		if u.attempt(ctx) {
			due, retryDelay = began.Add(u.interval-tick/2), firstRetryDelay // at the nearest tick, since none is exact
		} else {
			due, retryDelay = time.Now().Add(min(retryDelay, u.interval)), min(2*retryDelay, lastRetryDelay)
		}
	}
}

// attempt uploads the queued states and the present one, and records the outcome. It reports whether all
// have arrived. A short interval shortens its time, so that a storage that hangs is reported as soon.
func (u *Uploader) attempt(ctx context.Context) (succeeded bool) {
	limit := min(max(u.interval, firstRetryDelay), longestUpload)
	working, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	u.mu.Lock()
	settings := u.settings
	u.endAttempt = cancel
	u.mu.Unlock()
	if !u.isOn(settings) {
		return true
	}
	// No context ends the read of a platform's token from a file that hangs.
	err := filecall.Run(u, limit+filecall.Timeout, func() error { return u.uploadAll(working, settings) })
	if ctx.Err() != nil || !u.record(settings, err) {
		return false
	}
	switch {
	case errors.Is(err, cluster.ErrNoLeader): // only a warning, since the storage is not at fault
		u.logger.Warn("no snapshot to upload", "url", settings.URL, "error", err)
	case errors.Is(err, errPlaintext):
		u.logger.Error("no snapshot is uploaded", "url", settings.URL, "error", err)
	case err != nil:
		u.logger.Error("upload of a snapshot failed: check the storage and cluster.snapshots.s3", "url", settings.URL, "error", err)
	}
	return err == nil
}

// record records the outcome of an attempt. It returns false if a reload has made that meaningless.
func (u *Uploader) record(settings config.S3, err error) (isRecorded bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case settings != u.settings:
		return false
	case err != nil:
		u.failures.Add(1)
		u.problem = shorten.Middle(err.Error(), maxProblemBytes)
	default:
		u.uploadedAt, u.problem = time.Now(), ""
	}
	return true
}

// uploadAll uploads the present state even if a queued one fails, since the storage may refuse that for ever.
func (u *Uploader) uploadAll(ctx context.Context, settings config.S3) error {
	queuedErr, err := u.uploadQueued(ctx, settings), u.uploadPresent(ctx, settings)
	if bucket.IsDenied(queuedErr) && err == nil { // The answer to a first write may be lost, and some storages refuse a second.
		u.mu.Lock()
		defer u.mu.Unlock()
		u.queued[0], _ = u.prepare(u.queued[0].content, u.queued[0].info, true) // It has accepted this state before.
	}
	return cmp.Or(queuedErr, err)
}

func (u *Uploader) uploadQueued(ctx context.Context, settings config.S3) error {
	u.mu.Lock()
	queued := slices.Clone(u.queued)
	u.mu.Unlock()
	for _, next := range queued {
		if err := u.send(ctx, settings, next); err != nil {
			return err
		}
		u.mu.Lock()
		u.queued = slices.DeleteFunc(u.queued, func(each upload) bool { return each.name == next.name })
		u.mu.Unlock()
	}
	return nil
}

func (u *Uploader) uploadPresent(ctx context.Context, settings config.S3) error {
	content, info, err := encodeVerified(func(w io.Writer) error {
		_, err := u.replica.SaveSnapshot(ctx, w)
		return err
	})
	if err != nil {
		return err
	}
	u.mu.Lock()
	next, err := u.prepare(content, info, false)
	u.mu.Unlock()
	if err != nil {
		return err
	}
	return u.send(ctx, settings, next)
}

// errPlaintext refuses the upload of a state with a secret that is not encrypted.
var errPlaintext = errors.New("the state has secrets in plaintext, which whoever reads the bucket would get: set encryption.keys, and restart the replicas")

// prepare names the upload of a state, or refuses it. The caller holds mu.
func (u *Uploader) prepare(content []byte, info fsm.SnapshotInfo, isBeforeRestore bool) (upload, error) {
	if info.HasPlaintextSecret() {
		return upload{}, errPlaintext
	}
	at := time.Now().Truncate(time.Second)
	if ahead := u.namedAt.Sub(at); ahead >= 0 && ahead < time.Minute { // Some storages refuse a second write of a name.
		at = u.namedAt.Add(time.Second)
	}
	u.namedAt = at
	from := bucket.Origin{ReplicaID: u.replica.ReplicaID(), At: at, BeforeRestore: isBeforeRestore}
	return upload{name: bucket.ObjectURL("", content, info, from), content: content, info: info}, nil
}

func (u *Uploader) send(ctx context.Context, settings config.S3, next upload) error {
	if err := u.put(ctx, settings, next.url(settings), next.content); err != nil {
		return err
	}
	u.logger.Info("uploaded a snapshot", "url", next.url(settings))
	return nil
}

// queueReplaced queues the upload of a state that a restore replaces, and returns its URL. It returns ""
// if uploads are off. A full queue keeps its older states: of several restores in a row, the first has
// replaced the state that matters.
func (u *Uploader) queueReplaced(content []byte, info fsm.SnapshotInfo) (url string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	next, err := u.prepare(content, info, true)
	if err != nil || !u.isOn(u.settings) || len(u.queued) == maxQueuedUploads {
		return ""
	}
	u.queued = append(u.queued, next)
	sleep.Wake(u.wakeUp)
	return next.url(u.settings)
}

// encodeVerified returns the snapshot that write produces, if a restore would accept it.
func encodeVerified(write func(io.Writer) error) ([]byte, fsm.SnapshotInfo, error) {
	var content bytes.Buffer
	info, err := snapshotfile.WriteTo(&content, write)
	return content.Bytes(), info, err
}

// Status returns the state of the uploads, or nil if they are off.
func (u *Uploader) Status() *slimcppb.SnapshotUpload {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.isOn(u.settings) {
		return nil
	}
	status := &slimcppb.SnapshotUpload{Url: u.settings.URL, Problem: u.problem}
	if !u.uploadedAt.IsZero() {
		status.AgeMs = new(time.Since(u.uploadedAt).Milliseconds())
	}
	return status
}
