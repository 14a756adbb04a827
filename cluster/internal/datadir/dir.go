package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/raftlog"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/leftovers"
)

// SetAside is what to do about a data directory that cannot be used any more.
const SetAside = "set the data directory aside and let the replica join anew"

// retainedSnapshots are kept in the data directory.
const retainedSnapshots = 2

// keyCurrentTerm is raft's key of the current term in its stable store.
var keyCurrentTerm = []byte("CurrentTerm")

// Options say which directory to open.
type Options struct {
	Path string // empty: everything is in memory
	Name string // of the replica, if the directory is new
	// Judged is called when Corruption may have changed. It must not block.
	Judged             func()
	Logger, RaftLogger hclog.Logger
}

// Dir is what a replica keeps. All methods but Close may be called by any goroutine.
type Dir struct {
	*Identity
	Log       *raftlog.Store
	Snapshots raft.SnapshotStore
	// StartIndex is that of the log's last entry when the directory was opened.
	StartIndex uint64

	files                       files
	logger                      hclog.Logger
	judged                      func()
	committed                   *committed
	fenced, distrusted, removed marker
	closers                     []func() error
}

// Open opens a data directory, or makes one. It settles a restore that was open, and
// refuses a directory that has lost committed entries.
func Open(options Options) (*Dir, error) {
	d := &Dir{files: files(options.Path), logger: options.Logger, judged: options.Judged}
	if options.Path == "" {
		d.Identity, d.committed = newIdentity("", options.Name), newCommitted()
		d.Log, d.Snapshots = raftlog.NewMemory(), &raftlog.MemorySnapshots{}
		return d, nil
	}
	err := d.open(options)
	for _, step := range []func() error{d.settleRestore, d.checkCommitted, d.loadMarkers} {
		if err == nil {
			err = step()
		}
	}
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

func (d *Dir) open(options Options) error {
	if err := makeDir(options.Path); err != nil {
		return err
	}
	if err := keepPrivate(options.Path, d.logger); err != nil {
		return err
	}
	lock, err := lockDir(options.Path)
	if err != nil {
		return err
	}
	d.closers = append(d.closers, lock.Close)

	path := filepath.Join(options.Path, raftlog.FileName)
	size, err := raftlog.Check(path)
	if err != nil {
		return err
	}
	// The library passes over a snapshot that was not finished, and never removes it.
	if err := leftovers.Remove(filepath.Join(options.Path, snapshotsDir), "*.tmp"); err != nil {
		d.logger.Warn("cannot remove an unfinished snapshot", "error", err)
	}
	if err := leftovers.Remove(options.Path, temporaryFiles); err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	if d.Log, err = raftlog.Open(path, size, d.logger); err != nil {
		return err
	}
	d.closers = append(d.closers, d.Log.Close)
	if err := d.openSnapshots(options.RaftLogger); err != nil {
		return err
	}
	if d.committed, err = openCommitted(options.Path, d.logger); err != nil {
		return err
	}
	d.closers = append(d.closers, d.committed.close)
	return d.openIdentity(options)
}

func (d *Dir) openSnapshots(logger hclog.Logger) error {
	store, err := raft.NewFileSnapshotStoreWithLogger(string(d.files), retainedSnapshots, logger)
	if err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	d.Snapshots = d.Log.Snapshots(privateSnapshots{store, d.files.path(snapshotsDir)})
	return nil
}

// snapshotsDir is where the library keeps snapshots in the data directory.
const snapshotsDir = "snapshots"

// openIdentity loads the identity, or draws one if the directory is new.
func (d *Dir) openIdentity(options Options) error {
	hasState, err := raft.HasExistingState(d.Log.Logs, d.Log.Stable, d.Snapshots)
	if err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	d.Identity, err = loadIdentity(d.files)
	switch {
	case err == nil && d.ClusterID() != "" && !hasState:
		// The disk was emptied. Under its old id this replica could vote twice.
		return fmt.Errorf("%w: %s belongs to cluster %s but holds neither log nor snapshot; %s",
			raftlog.ErrOpen, options.Path, d.ClusterID(), SetAside)
	case err == nil:
		if id := d.ReplicaID(); options.Name != "" && fsm.ReplicaName(id) != options.Name {
			d.logger.Warn("ignoring the configured name: the data directory keeps the name that it was created with",
				"configured", options.Name, "replica", id)
		}
		return d.begin()
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case hasState:
		return fmt.Errorf("%w: %s holds a log but no %s; %s", raftlog.ErrOpen, options.Path, identityFile, SetAside)
	}
	d.Identity = newIdentity(d.files, options.Name)
	return d.begin()
}

// Bootstrap makes a new replica the only voter of a new cluster. It does
// nothing once there is a log or a snapshot.
func (d *Dir) Bootstrap(config *raft.Config, transport raft.Transport) error {
	last, err := d.Log.Logs.LastIndex()
	if err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrFailed, err)
	}
	snapshots, err := d.Snapshots.List()
	if err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrFailed, err)
	}
	if last > 0 || len(snapshots) > 0 {
		return nil
	}
	configuration := raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: config.LocalID, Address: transport.LocalAddr(),
	}}}
	hasState, err := raft.HasExistingState(d.Log.Logs, d.Log.Stable, d.Snapshots)
	if err == nil && hasState {
		// The process died between the two writes of a bootstrap.
		err = d.finishBootstrap(configuration)
	} else if err == nil {
		err = raft.BootstrapCluster(config, d.Log.Logs, d.Log.Stable, d.Snapshots, transport, configuration)
	}
	if err != nil {
		return fmt.Errorf("%w: bootstrap: %w", raftlog.ErrFailed, err)
	}
	return nil
}

func (d *Dir) finishBootstrap(configuration raft.Configuration) error {
	term, err := d.Log.Stable.GetUint64(keyCurrentTerm)
	if err != nil {
		return err
	}
	if term != 1 {
		return fmt.Errorf("%w: term %d but neither log nor snapshot", raftlog.ErrOpen, term)
	}
	return d.Log.Logs.StoreLog(&raft.Log{
		Index: 1, Term: 1,
		Type: raft.LogConfiguration,
		Data: raft.EncodeConfiguration(configuration),
	})
}

// Close closes in the reverse order of opening.
func (d *Dir) Close() error {
	var failures []error
	for _, closer := range slices.Backward(d.closers) {
		failures = append(failures, closer())
	}
	d.closers = nil
	return errors.Join(failures...)
}
