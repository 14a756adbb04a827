package snapshots

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/cluster/snapshotfile"
	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/leftovers"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// snapshotTimeout bounds one scheduled snapshot.
	snapshotTimeout = 10 * time.Minute
	// startDelay gives a replica that has just started the time to find its leader.
	startDelay     = time.Minute
	snapshotPrefix = "slim-cp-"
	savedTime      = "20060102T150405Z" // follows it
	snapshotSuffix = ".snapshot"
)

// Schedule saves the state again and again, on every replica: the machine with the
// newest file may be the one that is lost.
type Schedule struct {
	settings config.Snapshots
	view     func() *fsm.View
	save     func(context.Context, io.Writer) (fsm.SnapshotInfo, error)
	logger   hclog.Logger
	now      func() time.Time
	savedAt  atomic.Pointer[time.Time] // when the newest file held the newest state; nil or zero: there is none
	failures atomic.Uint64
	failing  atomic.Bool       // the last attempt has failed
	clusters map[string]string // It holds the cluster of each file that was read, by the file's name.

	// The file that this process saved last, and the hash of its content.
	last struct {
		file    string
		content [sha256.Size]byte
	}
}

// Replica is what a Schedule needs of a replica.
type Replica interface {
	View() *fsm.View
	SaveSnapshot(context.Context, io.Writer) (fsm.SnapshotInfo, error)
}

// NewSchedule returns a schedule that has saved nothing.
func NewSchedule(replica Replica, settings config.Snapshots, logger hclog.Logger) *Schedule {
	return &Schedule{settings: settings, view: replica.View, save: replica.SaveSnapshot, logger: logger, now: time.Now, clusters: map[string]string{}}
}

// Run saves until the context ends.
func (s *Schedule) Run(ctx context.Context) {
	if s.settings.Interval <= 0 {
		return
	}
	s.removeLeftovers()
	newest, interval := s.newest(), s.settings.Interval
	s.savedAt.Store(&newest)
	// The interval counts from the newest file, so that restarts do not put the next one off.
	for wait := min(max(newest.Add(interval).Sub(s.now()), startDelay), interval); sleep.For(ctx, wait); wait = interval {
		if s.view().ClusterID() == "" {
			continue // There is nothing to save before the replica is a member.
		}
		err := s.once(ctx)
		s.failing.Store(err != nil && ctx.Err() == nil)
		switch {
		case ctx.Err() != nil:
		case err == nil:
			s.savedAt.Store(new(s.now()))
		case errors.Is(err, cluster.ErrNoLeader): // which is the trouble, and named
			s.failures.Add(1)
			s.logger.Warn("no scheduled snapshot", "path", s.settings.Path, "error", err)
		default:
			s.failures.Add(1)
			s.logger.Error("scheduled snapshot failed: check the directory and its disk", "path", s.settings.Path, "error", err)
		}
	}
}

// Status says how the schedule is doing. It is nil if the schedule saves nothing.
func (s *Schedule) Status() *slimcppb.SnapshotSchedule {
	if s.settings.Interval <= 0 {
		return nil
	}
	status := &slimcppb.SnapshotSchedule{Failing: s.failing.Load()}
	if last := s.savedAt.Load(); last != nil && !last.IsZero() {
		status.AgeMs = new(max(0, s.now().Sub(*last).Milliseconds()))
	}
	return status
}

// once saves the state if it says anything else than the file that was saved last, and
// removes the files that are too many. The index of the log is no measure: probes move
// it in an idle cluster.
func (s *Schedule) once(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	if err := os.MkdirAll(s.settings.Path, 0o700); err != nil {
		return err
	}
	files, err := s.files()
	if err != nil {
		return err
	}
	content := s.view().Snapshot().ContentHash() // of no later state than what is saved
	if content == s.last.content && slices.Contains(files, s.last.file) {
		return nil
	}
	path, err := s.write(ctx)
	if err != nil {
		return err
	}
	s.last.file, s.last.content = filepath.Base(path), content
	if err := s.prune(filepath.Base(path)); err != nil {
		return err
	}
	s.logger.Info("saved a snapshot", "file", path)
	return nil
}

// prune removes the oldest files that are too many, and never the one that was just
// written.
func (s *Schedule) prune(written string) error {
	files, err := s.files()
	if err != nil {
		return err
	}
	excess := max(0, len(files)-s.settings.Retain)
	files = slices.DeleteFunc(files, func(name string) bool { return name == written })
	for _, old := range files[:min(excess, len(files))] {
		if err := os.Remove(filepath.Join(s.settings.Path, old)); err != nil {
			return err
		}
		delete(s.clusters, old)
	}
	return nil
}

// removeLeftovers ignores a failure: the files of a process that was killed cost only space.
func (s *Schedule) removeLeftovers() { _ = leftovers.Remove(s.settings.Path, "scheduled.*.tmp") }

// write saves the state under a name that tells when and what.
func (s *Schedule) write(ctx context.Context) (string, error) {
	temporary := filepath.Join(s.settings.Path, "scheduled")
	s.removeLeftovers()
	info, err := snapshotfile.Write(temporary, func(w io.Writer) error {
		_, err := s.save(ctx, w)
		return err
	})
	if err != nil {
		return "", err
	}
	path := filepath.Join(s.settings.Path,
		snapshotPrefix+s.now().UTC().Format(savedTime)+snapshotMark(info.Generation, info.Index))
	s.clusters[filepath.Base(path)] = info.ClusterID
	return path, os.Rename(temporary, path)
}

// savedName is a name that write gives. What it holds orders it: the clock may have
// been wrong.
var savedName = regexp.MustCompile(`^slim-cp-[0-9]{8}T[0-9]{6}Z-([0-9]{6,20})-([0-9]{12,20})\.snapshot$`)

// snapshotMark ends the name of a snapshot's file. It has a fixed width unless a
// number is longer, so that names of one time sort by what the files hold.
func snapshotMark(generation, index uint64) string {
	return fmt.Sprintf("-%06d-%012d%s", generation, index, snapshotSuffix)
}

// newest is when the newest file was saved, by its name; zero: there is none.
func (s *Schedule) newest() time.Time {
	files, err := s.files()
	if err != nil || len(files) == 0 {
		return time.Time{} // an error comes again where it counts
	}
	at, _ := time.Parse(savedTime, strings.TrimPrefix(files[len(files)-1], snapshotPrefix)[:len(savedTime)]) // zero if the name holds no time
	if at.After(s.now()) {
		return time.Time{} // The clock was ahead, so the file's age is unknown.
	}
	return at
}

// foreign reports whether a file is, or may be, of another cluster that used the directory before.
func (s *Schedule) foreign(entry os.DirEntry) bool {
	if info, err := entry.Info(); err == nil && info.Size() == 0 {
		return false
	}
	if _, known := s.clusters[entry.Name()]; !known {
		info, _ := snapshotfile.Inspect(filepath.Join(s.settings.Path, entry.Name())) // One that cannot be read stays.
		s.clusters[entry.Name()] = info.ClusterID
	}
	return s.clusters[entry.Name()] != s.view().ClusterID()
}

// files returns the names of this cluster's scheduled snapshots, the oldest state first.
func (s *Schedule) files() ([]string, error) {
	entries, err := os.ReadDir(s.settings.Path)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, entry := range entries {
		if savedName.MatchString(entry.Name()) && !s.foreign(entry) {
			names = append(names, entry.Name())
		}
	}
	slices.SortFunc(names, func(a, b string) int {
		left, right := savedName.FindStringSubmatch(a), savedName.FindStringSubmatch(b)
		return cmp.Or(compareNumbers(left[1], right[1]), compareNumbers(left[2], right[2]), strings.Compare(a, b))
	})
	return names, nil
}

// compareNumbers compares two numbers as snapshotMark writes them: of the same width, or
// longer without a leading zero.
func compareNumbers(a, b string) int {
	return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b))
}
