package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/durable"
	"github.com/slim-cp/slim-cp/cluster/raftlog"
)

// Stopped is the data directory of a replica that does not run, taken for a recovery.
type Stopped struct {
	files files
	lock  *os.File
	owner fs.FileInfo
}

// Take locks a data directory that holds a log, until Release.
func Take(path string) (*Stopped, error) {
	s := &Stopped{files: files(path)}
	info, err := os.Stat(s.files.path(raftlog.FileName))
	if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil, fmt.Errorf("%w: %s holds no log", raftlog.ErrOpen, path)
	}
	if s.lock, err = lockDir(path); err != nil {
		return nil, err
	}
	if s.owner, err = os.Stat(path); err != nil {
		_ = s.lock.Close()
		return nil, fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	if _, err := raftlog.Check(s.files.path(raftlog.FileName)); err != nil {
		return nil, errors.Join(err, s.Release())
	}
	return s, nil
}

// Release leaves everything to the owner of the directory, and unlocks it.
func (s *Stopped) Release() error {
	defer func() { _ = s.lock.Close() }()
	return chownTo(string(s.files), s.owner)
}

// Identity reads whose directory it is.
func (s *Stopped) Identity() (*Identity, error) {
	identity, err := loadIdentity(s.files)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s holds no %s", raftlog.ErrOpen, s.files, identityFile)
	}
	return identity, err
}

// Removed reports whether the replica has noted that it was removed.
func (s *Stopped) Removed() bool { return s.files.has(removedFile) }

// CheckState says why the state in the directory cannot be relied on, nil if it can.
func (s *Stopped) CheckState() error {
	for file, reason := range map[string]string{
		distrustedFile: "its state differs from that of a majority: recover from another replica, or remove the file to use this state all the same",
		restoreFile:    "a restore was under way: start the replica once, which settles it, and stop it again",
	} {
		if s.files.has(file) {
			return fmt.Errorf("%w: %s: %s", raftlog.ErrOpen, s.files.path(file), reason)
		}
	}
	return nil
}

// Open opens the log and the snapshots as they are: nothing is compacted, and no identity
// drawn. Of the Dir only these two and Close may be used.
func (s *Stopped) Open(readOnly bool, logger hclog.Logger) (*Dir, error) {
	log, err := raftlog.OpenChecked(s.files.path(raftlog.FileName), readOnly)
	if err != nil {
		return nil, err
	}
	d := &Dir{files: s.files, Log: log, Snapshots: raft.NewDiscardSnapshotStore(), closers: []func() error{log.Close}}
	if _, err := os.Stat(s.files.path(snapshotsDir)); readOnly && errors.Is(err, fs.ErrNotExist) {
		return d, nil // opening them would make the directory
	}
	if err := d.openSnapshots(logger); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// Copy copies the directory, for the same owner.
func (s *Stopped) Copy(to string) error {
	return errors.Join(copyDir(to, string(s.files)), chownTo(to, s.owner))
}

// Accept is for an operator who decided that this log, up to an index, is the right one:
// nothing behind it counts as committed, and the replica is not fenced any more.
func (s *Stopped) Accept(index uint64) error {
	known, err := readCommitted(s.files.path(committedFile))
	if known > index || errors.Is(err, errCommittedDamaged) {
		err = s.files.write(committedFile, encodeCommitted(index))
	}
	return errors.Join(err, s.files.remove(fencedFile))
}

// ForgetKeys has the next start take the membership keys from the state.
func (s *Stopped) ForgetKeys() error { return os.RemoveAll(s.files.path(keysFile)) }

// chownTo gives what root made below dir to an owner. A replica that runs as another
// user could otherwise not remove it: a snapshot that stays counts as a failed one,
// and the log is not compacted any more. That user may write in dir, so nothing is
// followed out of it, and a file with a second name stays as it is.
func chownTo(dir string, owner fs.FileInfo) (err error) {
	to, ok := owner.Sys().(*syscall.Stat_t)
	if !ok || os.Geteuid() != 0 || to.Uid == 0 {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, root.Close()) }()
	return fs.WalkDir(root.FS(), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() && !entry.Type().IsRegular() {
			return err
		}
		info, err := root.Lstat(path)
		if err != nil {
			return err
		}
		from, ok := info.Sys().(*syscall.Stat_t)
		if !ok || from.Uid != 0 || !entry.IsDir() && from.Nlink > 1 {
			return nil
		}
		return root.Lchown(path, int(to.Uid), int(to.Gid))
	})
}

// copyDir copies a directory and makes the copy durable.
func copyDir(to, from string) error {
	return filepath.WalkDir(from, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		relative, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		target := filepath.Join(to, relative)
		switch {
		case entry.IsDir():
			return os.MkdirAll(target, 0o700)
		case !entry.Type().IsRegular() || relative == lockFile:
			return nil
		}
		return copyFile(target, path)
	})
}

func copyFile(to, from string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = source.Close() }()
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	return errors.Join(err, target.Sync(), target.Close(), durable.SyncDir(filepath.Dir(to)))
}
