package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/durable"
	"github.com/slim-cp/slim-cp/cluster/raftlog"
)

const (
	lockFile = "lock"
	// trialBytes is the size of the test write that checks whether the disk works again.
	trialBytes = 256 << 10
	trialFile  = "write-test.tmp"
)

// dirPath is the path of a data directory. If it is empty there is no disk, and writes and removals do nothing.
type dirPath string

func (f dirPath) path(name string) string { return filepath.Join(string(f), name) }

func (f dirPath) exists(name string) bool {
	_, err := os.Stat(f.path(name))
	return err == nil
}

// write replaces a file, durably.
func (f dirPath) write(name string, content []byte) error {
	if f == "" {
		return nil
	}
	return durable.WriteFile(f.path(name), content)
}

// remove removes a file if it is there, durably.
func (f dirPath) remove(name string) error {
	if f == "" {
		return nil
	}
	err := os.Remove(f.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, durable.SyncDir(string(f)))
}

// TrialWrite writes and syncs a temporary file, and returns an error if the disk does not accept it.
func (d *Dir) TrialWrite() error {
	if d.root == "" {
		return nil
	}
	path := d.root.path(trialFile)
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(make([]byte, trialBytes))
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close(), os.Remove(path))
}

// lockDir keeps other processes out of the data directory until the returned
// file is closed or the process ends.
func lockDir(dir string) (*os.File, error) {
	path := filepath.Join(dir, lockFile)
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		holder, _ := io.ReadAll(io.LimitReader(file, 32))
		_ = file.Close()
		return nil, fmt.Errorf("%w: %s is in use by another slim-cp (process %s): stop that one first, or name another directory",
			raftlog.ErrOpen, dir, strings.TrimSpace(string(holder)))
	}
	if err == nil {
		truncated := file.Truncate(0)
		_, err = file.WriteAt(fmt.Appendf(nil, "%d\n", os.Getpid()), 0)
		err = errors.Join(truncated, err)
	}
	if err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("%w: lock %s: %w", raftlog.ErrOpen, path, err)
	}
	return file, nil
}

// makeDir creates the data directory if it is missing, and syncs its parent.
func makeDir(dir string) error {
	info, err := os.Stat(dir)
	if err == nil && !info.IsDir() {
		return fmt.Errorf("%w: %s is not a directory", raftlog.ErrOpen, dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		if err = os.MkdirAll(dir, 0o700); err == nil {
			err = durable.SyncDir(filepath.Dir(filepath.Clean(dir)))
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	return nil
}

// privateSnapshots is a snapshot store that sets the modes 0700 and 0600 on each snapshot's directory
// and files, so that copies of them stay private too.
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
		_ = os.Chmod(filepath.Join(p.dir, sink.ID()+".tmp", name), mode) // Ignore the error: restrictPermissions warns about a file system without modes.
	}
	return sink, nil
}

// restrictPermissions keeps other users of the machine from reading the state, which includes the
// groups' secrets. The library would make the snapshots world-readable. For the data directory itself
// it only warns, since the operator may have created it and chosen its mode.
func restrictPermissions(dataDir string, logger hclog.Logger) error {
	const others = 0o077
	info, err := os.Stat(dataDir)
	if err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	if mode := info.Mode().Perm(); mode&others != 0 {
		logger.Warn("other users of this machine may enter the data directory: its mode should be 0700",
			"path", dataDir, "mode", fmt.Sprintf("%#o", mode))
	}
	dir := filepath.Join(dataDir, snapshotsDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	if info, err = os.Stat(dir); err == nil && info.Mode().Perm()&others != 0 {
		err = os.Chmod(dir, 0o700)
	}
	if err != nil { // the directory belongs to another user
		logger.Warn("other users of this machine may read the snapshots: the mode of their directory should be 0700",
			"path", dir, "error", err)
	}
	return nil
}
