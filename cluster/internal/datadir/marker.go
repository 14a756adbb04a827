package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
)

// The names of the marker files.
const (
	// fencedFile marks a replica as fenced: it sends and answers no Raft requests, follows no leader
	// and casts no vote. Its process keeps running, to report why, and to keep its log and state for
	// the operator.
	fencedFile = "fenced"
	// distrustedFile marks a replica whose state differs from the majority's. It is a file because a
	// restart does not repair the state.
	distrustedFile = "distrusted"
	// removedFile marks a replica that was removed, since its log may lack the entry that removed it.
	removedFile = "removed"
)

// The words in fencedFile that tell the kinds of fences apart. They are stored data, and must not change.
const (
	// FenceLostEntries means that the replica is the outdated one.
	FenceLostEntries    = "it has lost entries and votes"
	fenceDroppedRestore = "it has a restore that did not take effect"
	fenceOnlyCopy       = "changes that were acknowledged are lost on the other replicas, and are in this one's log"
)

const fencedMessage = "this replica is fenced, and takes no part in Raft: unless it repairs itself, see \"slim-cp troubleshoot a-replica-is-fenced\""

// marker is a flag on a replica, such as "fenced", that is stored in a file and so survives restarts.
// The file contains the reason; only the first reason is kept.
type marker struct {
	once sync.Once
	// reason is set at once. persistedReason is the same text, set only after the file was written. The
	// status shows that one, since an operator who sees the reason may restart the replica.
	reason, persistedReason atomic.Pointer[string]
}

// set sets the marker and calls write, unless it was set before. It returns only after that write has finished.
func (m *marker) set(reason string, write func(content []byte)) {
	m.once.Do(func() {
		m.reason.Store(&reason)
		write([]byte(reason + "\n"))
		m.persistedReason.Store(&reason)
	})
}

// load sets the marker from its file, if the file exists. If the file is empty, fallback is used as the reason.
func (m *marker) load(path, fallback string) error {
	content, err := readSmallFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil && !errors.Is(err, errDamaged) {
		return fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	m.set(cmp.Or(strings.TrimSpace(string(content)), fallback), func([]byte) {})
	return nil
}

// repair writes the marker's file again if the marker is set and the file is gone.
func (m *marker) repair(root *openedDir, name string) (bool, error) {
	reason := reasonOf(&m.persistedReason)
	if reason == "" || root.exists(name) {
		return false, nil
	}
	return true, root.write(name, []byte(reason+"\n"))
}

func reasonOf(stored *atomic.Pointer[string]) string {
	if reason := stored.Load(); reason != nil {
		return *reason
	}
	return ""
}

// loadMarkers reads the marker files that take a running replica out of service. It skips the marker of
// a removal, since the other replicas notify a removed replica again.
func (d *Dir) loadMarkers() error {
	err := errors.Join(
		d.diverged.load(d.root.path(distrustedFile), "its verdict is empty"),
		d.fenced.load(d.root.path(fencedFile), "it was fenced before, and the reason is lost"))
	if reason := d.FenceReason(); reason != "" {
		d.logger.Error(fencedMessage, "reason", reason)
	}
	return err
}

// FenceReason returns why the replica takes no part in Raft any more, or "" if it is not fenced.
func (d *Dir) FenceReason() string { return reasonOf(&d.fenced.reason) }

// CorruptionReason returns why the replica's state must not be served, or "" if it may be.
func (d *Dir) CorruptionReason() string {
	return cmp.Or(reasonOf(&d.fenced.persistedReason), reasonOf(&d.diverged.persistedReason))
}

// Fence takes the replica out of Raft, also after restarts, until it repairs itself or an operator acts.
// It may be called from a callback of the Raft library.
func (d *Dir) Fence(reason string) {
	if d.FenceReason() != "" {
		return
	}
	d.fenced.set(reason, func(content []byte) {
		d.logger.Error(fencedMessage, "reason", reason)
		if err := d.root.write(fencedFile, content); err != nil {
			d.logger.Error("could not persist that this replica is fenced: do not restart it, remove it", "error", err)
		}
	})
	d.onCorruptionChange()
}

// MarkCorrupt permanently marks the replica's state as corrupt, so that it is not served.
func (d *Dir) MarkCorrupt(reason string) {
	if d.CorruptionReason() != "" {
		return
	}
	d.diverged.set(reason, func(content []byte) {
		d.logger.Error("this replica is out of service: remove it, set its data directory aside and let it join again", "reason", reason)
		if err := d.root.write(distrustedFile, content); err != nil {
			d.logger.Error("could not persist that this replica is out of service: do not restart it, remove it", "error", err)
		}
	})
	d.onCorruptionChange()
}

// RecordRemoval writes the marker that the replica was removed from its cluster.
func (d *Dir) RecordRemoval(reason string) (err error) {
	d.removed.set(reason, func(content []byte) { err = d.root.write(removedFile, content) })
	return err
}
