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

// SetAsideAdvice is the advice in error messages about a data directory that cannot be used any more:
// move it away, and join again.
const SetAsideAdvice = "set the data directory aside and let the replica join again"

// retainedSnapshots is how many of Raft's snapshots the data directory keeps.
const retainedSnapshots = 2

// keyCurrentTerm is raft's key of the current term in its stable store.
var keyCurrentTerm = []byte("CurrentTerm")

// Options configure Open.
type Options struct {
	Path string // empty: everything is in memory
	Name string // the replica's name, used if the directory is new
	// OnCorruptionChange is called when the result of Dir.CorruptionReason may have changed, as when
	// the replica is fenced. It must not block.
	OnCorruptionChange func()
	Logger, RaftLogger hclog.Logger
}

// Dir is an open data directory, with everything that a replica persists. All methods but Close are
// safe for concurrent use.
type Dir struct {
	*Identity
	Log       *raftlog.Store
	Snapshots raft.SnapshotStore
	// StartIndex is the index of the log's last entry when the directory was opened.
	StartIndex uint64

	root                      dirPath
	logger                    hclog.Logger
	onCorruptionChange        func()
	committed                 *commitTracker
	fenced, diverged, removed marker
	closers                   []func() error
}

// Open opens a data directory, or creates one. It keeps or drops a restore that was interrupted, and
// refuses a directory that has lost committed entries.
func Open(options Options) (*Dir, error) {
	d := &Dir{root: dirPath(options.Path), logger: options.Logger, onCorruptionChange: options.OnCorruptionChange}
	if options.Path == "" {
		d.Identity, d.committed = newIdentity("", options.Name), newCommitTracker()
		d.Log, d.Snapshots = raftlog.NewMemory(), &raftlog.MemorySnapshots{}
		return d, nil
	}
	err := d.open(options)
	for _, step := range []func() error{d.resolvePendingRestore, d.checkLogReachesCommitted, d.loadMarkers} {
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
	if err := restrictPermissions(options.Path, d.logger); err != nil {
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
	// Remove unfinished snapshots: the library skips them, but never deletes them.
	if err := leftovers.Remove(filepath.Join(options.Path, snapshotsDir), "*.tmp"); err != nil {
		d.logger.Warn("cannot remove an unfinished snapshot", "error", err)
	}
	if err := leftovers.Remove(options.Path, stagedFilePattern); err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	if d.Log, err = raftlog.Open(path, size, d.logger); err != nil {
		return err
	}
	d.closers = append(d.closers, d.Log.Close)
	if err := d.openSnapshots(options.RaftLogger); err != nil {
		return err
	}
	if d.committed, err = openCommitTracker(options.Path, d.logger); err != nil {
		return err
	}
	d.closers = append(d.closers, d.committed.close)
	return d.openIdentity(options)
}

func (d *Dir) openSnapshots(logger hclog.Logger) error {
	store, err := raft.NewFileSnapshotStoreWithLogger(string(d.root), retainedSnapshots, logger)
	if err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	d.Snapshots = d.Log.Snapshots(privateSnapshots{store, d.root.path(snapshotsDir)})
	return nil
}

// snapshotsDir is where the library keeps snapshots in the data directory.
const snapshotsDir = "snapshots"

// openIdentity loads the identity, or generates one if the directory is new, and counts this start.
func (d *Dir) openIdentity(options Options) error {
	hasState, err := raft.HasExistingState(d.Log.Logs, d.Log.Stable, d.Snapshots)
	if err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	d.Identity, err = loadIdentity(d.root)
	switch {
	case err == nil && d.ClusterID() != "" && !hasState:
		// The log was lost. Under its old id this replica could vote twice.
		return fmt.Errorf("%w: %s belongs to cluster %s but holds neither log nor snapshot; %s",
			raftlog.ErrOpen, options.Path, d.ClusterID(), SetAsideAdvice)
	case err == nil:
		if id := d.ReplicaID(); options.Name != "" && fsm.ReplicaName(id) != options.Name {
			d.logger.Warn("ignoring the configured name: the data directory keeps the name that it was created with",
				"configured", options.Name, "replica", id)
		}
		return d.countBoot()
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case hasState:
		return fmt.Errorf("%w: %s holds a log but no %s; %s", raftlog.ErrOpen, options.Path, identityFile, SetAsideAdvice)
	}
	d.Identity = newIdentity(d.root, options.Name)
	return d.countBoot()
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
		// The process died during an earlier bootstrap, after it wrote the term and before it wrote the
		// first entry.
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

// Close closes the directory's files in the reverse order of opening.
func (d *Dir) Close() error {
	var failures []error
	for _, closer := range slices.Backward(d.closers) {
		failures = append(failures, closer())
	}
	d.closers = nil
	return errors.Join(failures...)
}
