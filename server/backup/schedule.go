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
		// isExtra is true for a file of operators' changes between two intervals. It does not count for the
		// retention, and the next file replaces it.
		isExtra bool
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
// and for each value from due.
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
	for ticks := time.Tick(checkInterval); ; {
		isExtra := false
		select {
		case <-next.C:
		case <-due:
		case <-ticks:
			if isExtra = isWatching && changes.isDue(s.view()); !isExtra {
				continue
			}
		case <-ctx.Done():
			return
		}
		if view := s.view(); view.ClusterID() != "" { // There is nothing to save before the replica is a member.
			if err := s.attempt(ctx, isExtra); errors.Is(err, cluster.ErrNoLeader) {
				changes = settingsWatch{saved: changes.saved} // It is due again after a pause.
			} else {
				changes.markSaved(view.SettingsHash())
			}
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
	if content == s.lastSaved.contentHash && slices.Contains(files, s.lastSaved.file) {
		s.lastSaved.isExtra = s.lastSaved.isExtra && isExtra
		return s.pruneOldFiles(s.lastSaved.file)
	}
	path, err := s.writeSnapshotFile(ctx)
	if err != nil {
		return err
	}
	before := s.lastSaved
	s.lastSaved.file, s.lastSaved.contentHash, s.lastSaved.isExtra = filepath.Base(path), content, isExtra
	if before.isExtra && before.file != s.lastSaved.file && slices.Contains(files, before.file) {
		if err := s.remove(before.file); err != nil {
			return err
		}
	}
	if err := s.pruneOldFiles(filepath.Base(path)); err != nil {
		return err
	}
	s.logger.Info("saved a snapshot", "file", path)
	return nil
}

// pruneOldFiles removes the oldest files beyond the retention, but never the file that was just written.
func (s *Schedule) pruneOldFiles(written string) error {
	files, err := s.listFiles()
	if err != nil {
		return err
	}
	excess := len(files) - s.settings.Retain
	if s.lastSaved.isExtra {
		excess--
	}
	files = slices.DeleteFunc(files, func(name string) bool { return name == written })
	for _, old := range files[:min(max(0, excess), len(files))] {
		if err := s.remove(old); err != nil {
			return err
		}
	}
	return nil
}

func (s *Schedule) remove(file string) error {
	delete(s.clusterIDByFile, file)
	return os.Remove(filepath.Join(s.settings.Path, file))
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
func (s *Schedule) writeSnapshotFile(ctx context.Context) (string, error) {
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
