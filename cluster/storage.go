package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/raftlog"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/leftovers"
)

// keyCurrentTerm is raft's key of the current term in its stable store.
var keyCurrentTerm = []byte("CurrentTerm")

// storage is what a replica keeps.
type storage struct {
	identity  *identity
	log       *raftlog.Store
	snapshots raft.SnapshotStore
	committed *committed
	closers   []func() error
}

// openStorage opens the data directory, or makes storage in memory. raftLogger is the
// library's.
func openStorage(options Options, logger, raftLogger hclog.Logger) (*storage, error) {
	if options.DataDir == "" {
		return &storage{
			identity:  newIdentity("", options.Name),
			log:       raftlog.NewMemory(),
			snapshots: &raftlog.MemorySnapshots{},
			committed: newCommitted(),
		}, nil
	}
	s := &storage{}
	if err := s.openDir(options, logger, raftLogger); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

func (s *storage) openDir(options Options, logger, raftLogger hclog.Logger) error {
	if err := makeDir(options.DataDir); err != nil {
		return err
	}
	if err := keepPrivate(options.DataDir, logger); err != nil {
		return err
	}
	lock, err := lockDir(options.DataDir)
	if err != nil {
		return err
	}
	s.closers = append(s.closers, lock.Close)

	path := filepath.Join(options.DataDir, raftlog.FileName)
	size, err := raftlog.Check(path)
	if err != nil {
		return err
	}
	// The library passes over a snapshot that was not finished, and never removes it.
	if err := leftovers.Remove(filepath.Join(options.DataDir, snapshotsDir), "*.tmp"); err != nil {
		logger.Warn("cannot remove an unfinished snapshot", "error", err)
	}
	if err := leftovers.Remove(options.DataDir, temporaryFiles); err != nil {
		return fmt.Errorf("%w: %w", ErrDataDir, err)
	}
	if s.log, err = raftlog.Open(path, size, logger); err != nil {
		return err
	}
	s.closers = append(s.closers, s.log.Close)
	if err := s.openSnapshots(options.DataDir, raftLogger); err != nil {
		return err
	}
	if s.committed, err = openCommitted(options.DataDir, logger); err != nil {
		return err
	}
	s.closers = append(s.closers, s.committed.close)
	return s.openIdentity(options, logger)
}

func (s *storage) openSnapshots(dir string, logger hclog.Logger) error {
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, retainedSnapshots, logger)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDataDir, err)
	}
	s.snapshots = s.log.Snapshots(privateSnapshots{files, filepath.Join(dir, snapshotsDir)})
	return nil
}

// privateSnapshots gives the library's files the modes 0700 and 0600, which a copy of
// them keeps.
type privateSnapshots struct {
	raft.SnapshotStore
	dir string
}

// Create implements raft.SnapshotStore.
func (p privateSnapshots) Create(
	version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, transport raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := p.SnapshotStore.Create(version, index, term, members, membersIndex, transport)
	if err != nil {
		return nil, err
	}
	for name, mode := range map[string]os.FileMode{".": 0o700, "meta.json": 0o600, "state.bin": 0o600} {
		_ = os.Chmod(filepath.Join(p.dir, sink.ID()+".tmp", name), mode) // keepPrivate warns of a file system without modes
	}
	return sink, nil
}

// snapshotsDir is where the library keeps snapshots in the data directory.
const snapshotsDir = "snapshots"

// keepPrivate keeps other users of the machine from reading the state, the groups'
// secrets among it. The library would let everybody read the snapshots. The mode of
// the data directory itself is the operator's, who may have made it.
func keepPrivate(dataDir string, logger hclog.Logger) error {
	const others = 0o077
	info, err := os.Stat(dataDir)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDataDir, err)
	}
	if mode := info.Mode().Perm(); mode&others != 0 {
		logger.Warn("other users of this machine may enter the data directory: its mode should be 0700",
			"path", dataDir, "mode", fmt.Sprintf("%#o", mode))
	}
	dir := filepath.Join(dataDir, snapshotsDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("%w: %w", ErrDataDir, err)
	}
	if info, err = os.Stat(dir); err == nil && info.Mode().Perm()&others != 0 {
		err = os.Chmod(dir, 0o700)
	}
	if err != nil { // it is somebody else's
		logger.Warn("other users of this machine may read the snapshots: the mode of their directory should be 0700",
			"path", dir, "error", err)
	}
	return nil
}

// openIdentity loads the identity, or draws one if the directory is new.
func (s *storage) openIdentity(options Options, logger hclog.Logger) error {
	hasState, err := raft.HasExistingState(s.log.Logs, s.log.Stable, s.snapshots)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDataDir, err)
	}
	s.identity, err = loadIdentity(options.DataDir)
	switch {
	case err == nil && s.identity.clusterID() != "" && !hasState:
		// The disk was emptied. Under its old id this replica could vote twice.
		return fmt.Errorf("%w: %s belongs to cluster %s but holds neither log nor snapshot; %s",
			ErrDataDir, options.DataDir, s.identity.clusterID(), setAside)
	case err == nil:
		if id := s.identity.replicaID(); options.Name != "" && fsm.ReplicaName(id) != options.Name {
			logger.Warn("ignoring the configured name: the data directory keeps the name that it was created with",
				"configured", options.Name, "replica", id)
		}
		return s.identity.begin()
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case hasState:
		return fmt.Errorf("%w: %s holds a log but no %s; %s", ErrDataDir, options.DataDir, identityFile, setAside)
	}
	s.identity = newIdentity(options.DataDir, options.Name)
	return s.identity.begin()
}

// bootstrap makes a new replica the only voter of a new cluster. It does
// nothing once there is a log or a snapshot.
func (s *storage) bootstrap(config *raft.Config, transport raft.Transport) error {
	last, err := s.log.Logs.LastIndex()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrStoreFailed, err)
	}
	snapshots, err := s.snapshots.List()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrStoreFailed, err)
	}
	if last > 0 || len(snapshots) > 0 {
		return nil
	}
	configuration := raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: config.LocalID, Address: transport.LocalAddr(),
	}}}
	hasState, err := raft.HasExistingState(s.log.Logs, s.log.Stable, s.snapshots)
	if err == nil && hasState {
		// The process died between the two writes of a bootstrap.
		err = s.finishBootstrap(configuration)
	} else if err == nil {
		err = raft.BootstrapCluster(config, s.log.Logs, s.log.Stable, s.snapshots, transport, configuration)
	}
	if err != nil {
		return fmt.Errorf("%w: bootstrap: %w", ErrStoreFailed, err)
	}
	return nil
}

func (s *storage) finishBootstrap(configuration raft.Configuration) error {
	term, err := s.log.Stable.GetUint64(keyCurrentTerm)
	if err != nil {
		return err
	}
	if term != 1 {
		return fmt.Errorf("%w: term %d but neither log nor snapshot", ErrDataDir, term)
	}
	return s.log.Logs.StoreLog(&raft.Log{
		Index: 1, Term: 1,
		Type: raft.LogConfiguration,
		Data: raft.EncodeConfiguration(configuration),
	})
}

// close closes in the reverse order of opening.
func (s *storage) close() error {
	var failures []error
	for _, closer := range slices.Backward(s.closers) {
		failures = append(failures, closer())
	}
	s.closers = nil
	return errors.Join(failures...)
}
