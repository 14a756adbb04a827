package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/cluster/snapshotfile"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/durable"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/server/backup/snapshotname"
)

const (
	// maxDirectoryWait is the longest time after which a snapshot that is not saved yet counts as failed.
	maxDirectoryWait = 2 * time.Minute
	// startDelay is the minimum wait before the first snapshot, which gives a replica that has just
	// started the time to find its leader.
	startDelay = time.Minute
	// lastSaveRetryDelay is the longest pause before a failed save is repeated. The first is firstRetryDelay.
	lastSaveRetryDelay = time.Minute
	// minExtraFiles is how many extra files are kept at any retention: that of a mistake, and the one before it.
	minExtraFiles = 2
)

// Schedule periodically saves the state to files. It runs on every replica, since the machine with the
// newest file may be the one that is lost.
type Schedule struct {
	settings      config.Snapshots
	view          func() *fsm.View
	save          func(context.Context, io.Writer) (fsm.SnapshotInfo, error)
	checkMayWrite func(path string) error
	logger        hclog.Logger
	now           func() time.Time
	upToDateAt    atomic.Pointer[time.Time] // when the newest file was last known to be current; nil or zero: no file
	failures      atomic.Uint64
	problem       atomic.Pointer[string] // why the last attempt has failed; nil if it has not

	// Only the work of inDirectory uses the fields below.
	clusterIDByFile map[string]string // caches the cluster id of each file that was read

	// lastSaved has the name of the file that this process saved last, and the hash of its content.
	lastSaved struct {
		file        string
		contentHash [sha256.Size]byte
	}
}

// Source is what a Schedule needs of a replica.
type Source interface {
	View() *fsm.View
	SaveSnapshot(context.Context, io.Writer) (fsm.SnapshotInfo, error)
	// CheckMayWrite returns an error if a path lies in a data directory that is not the replica's any more.
	CheckMayWrite(path string) error
}

// NewSchedule returns a schedule that has saved nothing.
func NewSchedule(replica Source, settings config.Snapshots, logger hclog.Logger) *Schedule {
	return &Schedule{
		settings: settings, view: replica.View, save: replica.SaveSnapshot, checkMayWrite: replica.CheckMayWrite, logger: logger, now: time.Now,
		clusterIDByFile: map[string]string{},
	}
}

// Run saves snapshots until the context ends: at the configured interval, soon after operators' changes,
// and for each value from due. It repeats a failed save until one succeeds.
func (s *Schedule) Run(ctx context.Context, due <-chan struct{}) {
	if s.settings.Interval <= 0 {
		return
	}
	interval := s.settings.Interval
	// If the directory hangs, the first snapshot reports that.
	saved, _ := filecall.Get(s, s.timeout(), func() (fsm.SettingsHash, error) {
		s.removeLeftovers()
		savedAt, settings := s.newestFile()
		s.upToDateAt.Store(&savedAt)
		return settings, nil
	})
	changes := settingsWatch{saved: saved}
	// The first interval counts from the newest file, so that restarts do not postpone the next snapshot.
	newest := cmp.Or(s.upToDateAt.Load(), &time.Time{})
	next := time.NewTimer(min(max(newest.Add(interval).Sub(s.now()), startDelay), interval))
	isWatching := !newest.IsZero() // Otherwise the first snapshot is due soon in any case.
	var retry <-chan time.Time     // nil unless the last save has failed
	retryDelay, retryIsExtra := firstRetryDelay, false
	for ticks := time.Tick(checkInterval); ; {
		isExtra := false // An extra file is one for operators' changes, between two intervals.
		select {
		case <-next.C:
		case <-due:
		case <-retry:
			isExtra = retryIsExtra
		case <-ticks:
			if isExtra = isWatching && changes.isDue(s.view()) && retry == nil; !isExtra {
				continue
			}
		case <-ctx.Done():
			return
		}
		switch view := s.view(); {
		case view.ClusterID() == "": // There is nothing to save before the replica is a member.
		case s.attempt(ctx, isExtra) == nil:
			changes.markSaved(view.SettingsHash())
			retry, retryDelay = nil, firstRetryDelay
		default:
			retry, retryIsExtra = time.After(retryDelay), isExtra
			retryDelay = min(2*retryDelay, lastSaveRetryDelay)
		}
		if !isExtra {
			next.Reset(interval)
			isWatching = true
		}
	}
}

// attempt saves the state if it has changed, and reports the outcome.
func (s *Schedule) attempt(ctx context.Context, isExtra bool) error {
	err := s.inDirectory(func() error { return s.saveIfChanged(ctx, isExtra) })
	if err != nil && ctx.Err() == nil {
		s.problem.Store(new(withoutPath(err)))
	} else {
		s.problem.Store(nil)
	}
	switch {
	case ctx.Err() != nil:
	case err == nil:
		s.upToDateAt.Store(new(s.now()))
	case errors.Is(err, cluster.ErrNoLeader): // only a warning, since the cause is the missing leader and not the disk
		s.failures.Add(1)
		s.logger.Warn("no scheduled snapshot", "path", s.settings.Path, "error", err)
	default:
		s.failures.Add(1)
		s.logger.Error("scheduled snapshot failed: check the directory and its disk", "path", s.settings.Path, "error", err)
	}
	return err
}

// withoutPath says why a snapshot has failed. Every reader sees that, so only the log has the paths.
func withoutPath(err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return "cluster.snapshots.path: " + errno.Error()
	}
	if errors.Is(err, cluster.ErrNoLeader) {
		return "there is no leader"
	}
	return "see its log"
}

// inDirectory runs work that uses the directory, and gives up on it if it hangs. The work goes on then,
// and may still save its file.
func (s *Schedule) inDirectory(work func() error) error {
	return filecall.Run(s, s.timeout(), work)
}

// timeout returns the time for one snapshot. A short interval shortens it, so that a hang is reported as soon.
func (s *Schedule) timeout() time.Duration {
	return min(max(s.settings.Interval, filecall.Timeout), maxDirectoryWait)
}

// Status returns the state of the schedule, or nil if scheduled snapshots are off.
func (s *Schedule) Status() *slimcppb.SnapshotSchedule {
	if s.settings.Interval <= 0 {
		return nil
	}
	status := &slimcppb.SnapshotSchedule{}
	if problem := s.problem.Load(); problem != nil {
		status.Failing, status.Problem = true, *problem
	}
	if last := s.upToDateAt.Load(); last != nil && !last.IsZero() {
		status.AgeMs = new(max(0, s.now().Sub(*last).Milliseconds()))
	}
	return status
}

// saveIfChanged saves the state if its content differs from the file that was saved last, and removes
// the files beyond the retention. It compares hashes and not log indexes, since the leader's periodic
// health checks advance the index in an idle cluster.
func (s *Schedule) saveIfChanged(ctx context.Context, isExtra bool) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout()) // so that the wait for a leader ends before it counts as a hang
	defer cancel()
	if err := s.checkMayWrite(s.settings.Path); err != nil {
		return err
	}
	if err := os.MkdirAll(s.settings.Path, 0o700); err != nil {
		return err
	}
	files, err := s.listFiles()
	if err != nil {
		return err
	}
	content := s.view().Snapshot().ContentHash() // hash before saving, so that the hash is never of a newer state than the file
	isSaved := content == s.lastSaved.contentHash && slices.Contains(files, s.lastSaved.file)
	// An extra file does not stand in for that of the interval, since later changes push it out.
	if !isSaved || !isExtra && snapshotname.IsExtra(s.lastSaved.file) {
		path, err := s.writeSnapshotFile(ctx, isExtra)
		if err != nil {
			return err
		}
		s.lastSaved.file, s.lastSaved.contentHash = filepath.Base(path), content
		s.logger.Info("saved a snapshot", "file", path)
	}
	return s.pruneOldFiles(s.lastSaved.file)
}

// pruneOldFiles removes the files beyond the retention, but never the file that was just written. The
// files of the intervals and the extra files each have the whole retention, so that a day of many changes
// pushes no earlier day out. An extra file also goes when it is older than all retained intervals.
func (s *Schedule) pruneOldFiles(written string) error {
	files, err := s.listFiles()
	if err != nil {
		return err
	}
	files = append(slices.DeleteFunc(files, func(name string) bool { return name == written }), written)
	intervals, extras := 0, 0 // counts of the newer files
	for _, name := range slices.Backward(files) {
		isKept := intervals < s.settings.Retain
		if snapshotname.IsExtra(name) {
			isKept = isKept && extras < max(s.settings.Retain, minExtraFiles)
			extras++
		} else {
			intervals++
		}
		if isKept {
			continue
		}
		delete(s.clusterIDByFile, name)
		if err := os.Remove(filepath.Join(s.settings.Path, name)); err != nil {
			return err
		}
	}
	return nil
}

// removeLeftovers removes the temporary files of a process that was killed. It ignores errors, since
// those files only cost space.
func (s *Schedule) removeLeftovers() {
	if s.checkMayWrite(s.settings.Path) == nil {
		_ = durable.RemoveLeftovers(s.settings.Path, "scheduled.*.tmp")
	}
}

// writeSnapshotFile saves the state in a file whose name has the time, the generation and the index,
// and returns its path.
func (s *Schedule) writeSnapshotFile(ctx context.Context, isExtra bool) (string, error) {
	temporary := filepath.Join(s.settings.Path, "scheduled")
	s.removeLeftovers()
	info, err := snapshotfile.Write(temporary, func(w io.Writer) error {
		_, err := s.save(ctx, w)
		return err
	})
	if err != nil {
		return "", err
	}
	path := filepath.Join(s.settings.Path, snapshotname.Scheduled.Format(s.now(), info.Generation, info.Index))
	if isExtra {
		path = snapshotname.AsExtra(path)
	}
	s.clusterIDByFile[filepath.Base(path)] = info.ClusterID
	return path, os.Rename(temporary, path)
}

// newestFile returns when the newest file was saved, from its name, and its settings. It returns zero
// values if there is none.
func (s *Schedule) newestFile() (time.Time, fsm.SettingsHash) {
	files, err := s.listFiles()
	if err != nil || len(files) == 0 {
		return time.Time{}, fsm.SettingsHash{} // saveIfChanged reports the error later
	}
	info, _ := snapshotfile.Inspect(filepath.Join(s.settings.Path, files[len(files)-1])) // An unreadable file has no settings.
	at := snapshotname.Scheduled.Time(files[len(files)-1])
	if at.After(s.now()) {
		at = time.Time{} // The clock was ahead, so the file's age is unknown.
	}
	return at, info.Settings
}

// isFromOtherCluster reports whether a file is, or may be, from another cluster that used the directory before.
func (s *Schedule) isFromOtherCluster(entry os.DirEntry) bool {
	if info, err := entry.Info(); err == nil && info.Size() == 0 {
		return false
	}
	if _, known := s.clusterIDByFile[entry.Name()]; !known {
		info, _ := snapshotfile.Inspect(filepath.Join(s.settings.Path, entry.Name())) // An unreadable file counts as another cluster's, and is kept.
		s.clusterIDByFile[entry.Name()] = info.ClusterID
	}
	return s.clusterIDByFile[entry.Name()] != s.view().ClusterID()
}

// listFiles returns the names of this cluster's scheduled snapshots, the oldest state first.
func (s *Schedule) listFiles() ([]string, error) {
	entries, err := os.ReadDir(s.settings.Path)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, entry := range entries {
		if snapshotname.Scheduled.Matches(entry.Name()) && !s.isFromOtherCluster(entry) {
			names = append(names, entry.Name())
		}
	}
	slices.SortFunc(names, snapshotname.Scheduled.Compare)
	return names, nil
}
