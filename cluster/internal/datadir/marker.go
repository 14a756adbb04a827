package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/slim-cp/slim-cp/cluster/raftlog"
)

// The markers' files.
const (
	// fencedFile keeps a replica out of Raft: it neither answers nor asks, follows nobody
	// and votes for nobody. Its process goes on, to say why and to keep its log and its
	// state for the operator.
	fencedFile = "fenced"
	// distrustedFile says that a majority has another state: a restart does not make a
	// state right.
	distrustedFile = "distrusted"
	// removedFile says that the replica was removed: its log need not hold the entry
	// that did it.
	removedFile = "removed"
)

const fencedMessage = "this replica is fenced: it keeps its log and takes no part in Raft until an operator removes or recovers it"

// marker is a verdict on a replica that holds for as long as it has its data directory.
// Its file holds the reason, and the first reason counts.
type marker struct {
	once sync.Once
	// given is set first, and kept when the file was written: whoever is shown a
	// verdict may restart the replica.
	given, kept atomic.Pointer[string]
}

// set gives the verdict, and calls write unless it was given before. It returns when
// the verdict is kept.
func (m *marker) set(reason string, write func(content []byte)) {
	m.once.Do(func() {
		m.given.Store(&reason)
		write([]byte(reason + "\n"))
		m.kept.Store(&reason)
	})
}

// load takes the verdict from its file, if there is one. lost stands for an empty reason.
func (m *marker) load(path, lost string) error {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	m.set(cmp.Or(strings.TrimSpace(string(content)), lost), func([]byte) {})
	return nil
}

func reasonOf(verdict *atomic.Pointer[string]) string {
	if reason := verdict.Load(); reason != nil {
		return *reason
	}
	return ""
}

// loadMarkers reads the verdicts that a running replica heeds. Of its removal the other
// replicas tell it again.
func (d *Dir) loadMarkers() error {
	err := errors.Join(
		d.distrusted.load(d.files.path(distrustedFile), "its verdict is empty"),
		d.fenced.load(d.files.path(fencedFile), "it was fenced before, and the reason is lost"))
	if reason := d.Fenced(); reason != "" {
		d.logger.Error(fencedMessage, "reason", reason)
	}
	return err
}

// Fenced says why the replica takes no part in Raft any more, "" if it does.
func (d *Dir) Fenced() string { return reasonOf(&d.fenced.given) }

// Corruption says why the replica's state must not be served, "" if it may.
func (d *Dir) Corruption() string {
	return cmp.Or(reasonOf(&d.fenced.kept), reasonOf(&d.distrusted.kept))
}

// Fence takes the replica out of Raft. It may be called from inside the library.
func (d *Dir) Fence(reason string) {
	if d.Fenced() != "" {
		return
	}
	d.fenced.set(reason, func(content []byte) {
		d.logger.Error(fencedMessage, "reason", reason)
		if err := d.files.write(fencedFile, content); err != nil {
			d.logger.Error("could not persist that this replica is fenced: do not restart it, remove it", "error", err)
		}
	})
	d.judged()
}

// Distrust takes the replica's state out of service.
func (d *Dir) Distrust(reason string) {
	if d.Corruption() != "" {
		return
	}
	d.distrusted.set(reason, func(content []byte) {
		d.logger.Error("this replica is out of service: remove it, set its data directory aside and let it join anew", "reason", reason)
		if err := d.files.write(distrustedFile, content); err != nil {
			d.logger.Error("could not persist that this replica is out of service: do not restart it, remove it", "error", err)
		}
	})
	d.judged()
}

// MarkRemoved notes that the replica was removed from its cluster.
func (d *Dir) MarkRemoved(reason string) (err error) {
	d.removed.set(reason, func(content []byte) { err = d.files.write(removedFile, content) })
	return err
}
