package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/slim-cp/slim-cp/cluster/durable"
)

// fenceFile keeps in the data directory that a replica is fenced, and why.
const fenceFile = "fenced"

var (
	// errFenced: this replica takes no part in Raft any more.
	errFenced = errors.New("replica is fenced: it takes no part in Raft")
	// errDropsCommitted: a leader lacks entries that are committed here.
	errDropsCommitted = errors.New("committed entries would be lost")
)

// fence keeps a replica out of Raft for as long as it has its data directory: it
// neither answers nor asks, follows nobody and votes for nobody. Its process goes on,
// to say why and to keep its log and its state for the operator.
type fence struct {
	reason atomic.Pointer[string]
}

// get says why the replica is fenced, "" if it is not.
func (f *fence) get() string {
	if reason := f.reason.Load(); reason != nil {
		return *reason
	}
	return ""
}

// Fenced says why this replica takes no part in Raft any more, "" if it does.
func (r *Replica) Fenced() string { return r.fence.get() }

// fenceOff fences this replica. It may be called from inside the library.
func (r *Replica) fenceOff(reason string) {
	if !r.fence.reason.CompareAndSwap(nil, &reason) {
		return
	}
	r.logger.Error("this replica is fenced: it keeps its log and takes no part in Raft until an operator removes or recovers it", "reason", reason)
	if r.options.DataDir != "" {
		if err := durable.WriteFile(filepath.Join(r.options.DataDir, fenceFile), []byte(reason+"\n")); err != nil {
			r.logger.Error("could not persist that this replica is fenced: do not restart it, remove it", "error", err)
		}
	}
	// Who is shown it may restart the replica: by then it is on the disk.
	r.checkpoints.mu.Lock()
	r.checkpoints.corruption = reason
	r.checkpoints.mu.Unlock()
	r.readiness.notify()
}

// loadFence reads what fenceOff kept: a restart changes nothing.
func (r *Replica) loadFence() error {
	if r.options.DataDir == "" {
		return nil
	}
	content, err := os.ReadFile(filepath.Join(r.options.DataDir, fenceFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDataDir, err)
	}
	reason := cmp.Or(strings.TrimSpace(string(content)), "it was fenced before, and the reason is lost")
	r.fence.reason.Store(&reason)
	r.checkpoints.corruption = reason
	r.logger.Error("this replica is fenced: it keeps its log and takes no part in Raft until an operator removes or recovers it", "reason", reason)
	return nil
}

// removeFence is for an operator who decided that this log is the right one.
func removeFence(dataDir string) error {
	err := os.Remove(filepath.Join(dataDir, fenceFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, durable.SyncDir(dataDir))
}
