package backup

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/snapshotfile"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/durable"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/server/backup/snapshotname"
)

const (
	// replacedWait is how long a restore waits for that file. The cluster takes no change meanwhile.
	replacedWait = 3 * time.Second
	// replacedRetention is the least time for which that file is kept.
	replacedRetention = 30 * 24 * time.Hour
)

// ReplacedStates saves the state that a restore is about to replace, so that the restore can be undone.
type ReplacedStates struct {
	settings config.Snapshots
	// queueUpload starts the upload of a state, and returns its URL, or "" if there will be none.
	queueUpload   func(content []byte, info fsm.SnapshotInfo) (url string)
	checkMayWrite func(path string) error
	logger        hclog.Logger
}

// NewReplacedStates returns a ReplacedStates that saves beside the scheduled snapshots, and uploads with them.
func NewReplacedStates(settings config.Snapshots, uploader *Uploader, logger hclog.Logger) *ReplacedStates {
	return &ReplacedStates{settings: settings, queueUpload: uploader.queueReplaced, checkMayWrite: uploader.replica.CheckMayWrite, logger: logger}
}

// IsOn reports whether the replica is meant to save the states that restores replace.
func (r *ReplacedStates) IsOn() bool { return r.settings.Interval > 0 }

// Save saves a state and starts its upload. It returns where the state is, or why it is not saved. It waits
// for the directory for at most replacedWait, and never for the storage.
func (r *ReplacedStates) Save(state *fsm.Snapshot) *slimcppb.ReplacedState {
	if !r.IsOn() {
		return &slimcppb.ReplacedState{Problem: "scheduled snapshots are off"}
	}
	content, info, err := encodeVerified(state.Write)
	saved := &slimcppb.ReplacedState{}
	if err == nil {
		name := snapshotname.Replaced.Format(time.Now(), info.Generation, info.Index)
		path := absolute(filepath.Join(r.settings.Path, name))
		saved.File, saved.Url = path, r.queueUpload(content, info)
		err = filecall.Run(r, replacedWait, func() error { return r.write(path, content) })
	}
	if err != nil {
		saved.File, saved.Problem = "", err.Error()
		r.logger.Warn("the state before a restore is not saved", "path", r.settings.Path, "error", err)
	}
	return saved
}

// absolute returns a path that does not depend on the replica's working directory, for an operator.
func absolute(path string) string {
	if whole, err := filepath.Abs(path); err == nil {
		return whole
	}
	return path
}

func (r *ReplacedStates) write(path string, content []byte) error {
	if err := r.checkMayWrite(path); err != nil {
		return err
	}
	if err := os.MkdirAll(r.settings.Path, 0o700); err != nil {
		return err
	}
	r.prune()
	_, err := snapshotfile.Write(path, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
	if err == nil {
		r.logger.Info("saved the state before a restore", "file", path)
	}
	return err
}

// prune removes the files that are older than replacedRetention. It keeps as many as the schedule does
// in any case, since a clock may be wrong. It ignores errors: such files only cost space.
func (r *ReplacedStates) prune() {
	_ = durable.RemoveLeftovers(r.settings.Path, string(snapshotname.Replaced)+"*.tmp")
	entries, _ := os.ReadDir(r.settings.Path) // sorted by name, and so by time
	entries = slices.DeleteFunc(entries, func(entry os.DirEntry) bool { return snapshotname.Replaced.Time(entry.Name()).IsZero() })
	for _, entry := range entries[:max(0, len(entries)-r.settings.Retain)] {
		if time.Since(snapshotname.Replaced.Time(entry.Name())) > replacedRetention {
			_ = os.Remove(filepath.Join(r.settings.Path, entry.Name()))
		}
	}
}
