package process

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/files/durable"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// cleanStopFile exists from a clean stop of the node until a replica has served the node again. It is a
// file because the sidecar stops too when their machine does.
const cleanStopFile = "clean-stop"

// cleanStopRecord keeps cleanStopFile up to date. It retries a failure, since a file that stays would let a
// later crash of the machine pass for a clean stop.
type cleanStopRecord struct {
	dir    string
	logger hclog.Logger

	mu           sync.Mutex
	isClean      bool
	writeFailure string
}

func (r *cleanStopRecord) set(isClean bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isClean = isClean
	r.save()
}

// retrySave retries a failed save. It returns the reason if that still fails, or "".
func (r *cleanStopRecord) retrySave() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.writeFailure != "" {
		r.save()
	}
	return r.writeFailure
}

// save brings the file up to date. The caller holds mu.
func (r *cleanStopRecord) save() {
	path, isClean := filepath.Join(r.dir, cleanStopFile), r.isClean
	err := filecall.Run(r.dir, filecall.ShortTimeout, func() error {
		if isClean {
			return durable.WriteFile(path, nil)
		}
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return durable.SyncDir(r.dir)
	})
	if err != nil && r.writeFailure == "" {
		r.logger.Error("cannot save whether the node was stopped cleanly: check the disk and the permissions of dir", "error", err)
	}
	r.writeFailure = note.WriteFailure(path, err)
}
