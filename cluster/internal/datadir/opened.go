package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/slim-cp/slim-cp/cluster/internal/diskread"
	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/internal/files/durable"
)

// ErrReplaced means that the path of a data directory leads to another directory than the process has
// opened, as after a volume was mounted there.
var ErrReplaced = errors.New("it is not the data directory that this replica has opened")

// openedDir is the data directory that this process has opened. Every change of its files goes through
// it, so that none reaches a directory which has taken its place, and none hangs unnoticed.
type openedDir struct {
	dirPath // empty for a replica in memory, whose changes do nothing

	handle *os.Root // stays open, so that no other directory gets its inode
	info   fs.FileInfo
	calls  raftlog.Calls
}

// open remembers which directory the path leads to now.
func (o *openedDir) open() (err error) {
	if o.handle, err = os.OpenRoot(string(o.dirPath)); err != nil {
		return fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	if o.info, err = o.handle.Stat("."); err != nil {
		return errors.Join(fmt.Errorf("%w: %w", raftlog.ErrOpen, err), o.close())
	}
	return nil
}

func (o *openedDir) close() error { return o.handle.Close() }

func (o *openedDir) isInMemory() bool { return o.dirPath == "" }

// check returns nil if the path still leads to this directory. The error is ErrReplaced if it leads to
// another, and fs.ErrNotExist if it leads nowhere.
func (o *openedDir) check() error {
	found, err := os.Stat(string(o.dirPath))
	if err == nil && !os.SameFile(found, o.info) {
		return fmt.Errorf("%s: %w", o, ErrReplaced)
	}
	return err
}

// change runs one call that changes a file by its path, unless the directory has been replaced. Each change
// of that file counts as progress of the call.
func (o *openedDir) change(name string, call func() error) error {
	if o.isInMemory() {
		return nil
	}
	return o.calls.Time(name, func() string { return o.stamp(name) }, func() error {
		if err := o.check(); err != nil {
			return err
		}
		return call()
	})
}

// write replaces a file, durably.
func (o *openedDir) write(name string, content []byte) error {
	return o.change(name, func() error { return durable.WriteFileIn(o.handle, name, content) })
}

// remove removes a file if it is there, durably.
func (o *openedDir) remove(name string) error {
	err := o.change(name, func() error {
		if err := os.Remove(o.path(name)); err != nil {
			return err
		}
		return durable.SyncDir(filepath.Dir(o.path(name)))
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// makeSubdir creates a private folder, durably, if it is missing.
func (o *openedDir) makeSubdir(name string) error {
	return o.change(name, func() error { return makeSubdir(o.path(name)) })
}

// trialWrite returns an error if the disk does not accept a write. That is none of Raft's, and is not timed.
func (o *openedDir) trialWrite() error {
	if err := o.check(); err != nil {
		return err
	}
	return diskread.TrialWrite(string(o.dirPath))
}

// freeBytes returns the room on the directory's disk, or nil if that is not known.
func (o *openedDir) freeBytes() *uint64 {
	var disk syscall.Statfs_t
	if o.check() != nil || syscall.Statfs(string(o.dirPath), &disk) != nil || disk.Blocks == 0 { // Some file systems tell no size.
		return nil
	}
	return new(disk.Bavail * uint64(disk.Bsize))
}

// holdsReplica reports whether the path leads to a directory with files of any replica.
func (f dirPath) holdsReplica() bool {
	return slices.ContainsFunc([]string{identityFile, raftlog.FileName, snapshotsDir, repairFile}, f.exists)
}

// Calls returns the writes and syncs of Raft's files that are under way.
func (d *Dir) Calls() *raftlog.Calls { return &d.root.calls }

// DiskProblem returns why the last write to the log has failed, or which write hangs, or "".
func (d *Dir) DiskProblem() string {
	problem, _ := d.Log.Disk.Report()
	if file, _ := d.root.calls.Hung(); problem == "" && file != "" && file != raftlog.FileName { // That stops the replica soon.
		return "its write to " + file + " hangs"
	}
	return problem
}

// TrialWrite returns an error if a write to the log could not succeed now.
func (d *Dir) TrialWrite() error {
	if d.root.isInMemory() {
		return nil
	}
	if err := d.Log.CheckFile(); err != nil {
		return err
	}
	return d.root.trialWrite()
}

// FreeBytes returns the room on the directory's disk, or nil if that is not known.
func (d *Dir) FreeBytes() *uint64 { return d.root.freeBytes() }

// CheckMayWrite returns an error if a path lies in the data directory, and that has been replaced or deleted.
func (d *Dir) CheckMayWrite(path string) error {
	own, ownErr := filepath.Abs(string(d.root.dirPath))
	path, pathErr := filepath.Abs(path)
	below, err := filepath.Rel(own, path)
	if d.root.isInMemory() || errors.Join(ownErr, pathErr, err) != nil || !filepath.IsLocal(below) {
		return nil
	}
	return d.root.check()
}

// CheckReplaced returns an error if the replica must stop, so that its next start opens the directory that
// the path leads to now. That is so if the replica has no state yet, or if the path leads to a replica's files.
//
// But a replica goes on while it may have the only copy of a change: if its own log is deleted, if it is
// fenced for its history, or if those files would let its cluster go on from an older state. It then stops
// only if a leader confirms that nothing is lost.
func (d *Dir) CheckReplaced() error {
	if d.root.isInMemory() {
		return nil
	}
	moved := d.root.check()
	switch {
	case moved == nil || raftlog.IsOutOfReach(moved):
		return nil
	case d.ClusterID() == "", d.root.holdsReplica() && !d.Log.IsDeleted() && !d.remembersOnlyCopy() && !d.leadsToOlderCopy():
		return replacedError(d.root.dirPath)
	}
	return nil
}

// leadsToOlderCopy reports whether the files at the path may be of this cluster, and lack changes that this
// replica knows to be committed.
func (d *Dir) leadsToOlderCopy() bool {
	if identity, err := loadIdentity(d.root.dirPath); err == nil && identity.ownOrJoiningClusterID() != d.ClusterID() {
		return false
	}
	committed, _ := readCommitted(d.root.path(committedFile)) // It is 0 after an error.
	return committed < d.LastCommitted().Index
}

// replacedError is the error with which a replica stops so that it opens another directory.
func replacedError(path dirPath) error {
	return advisedError{fmt.Errorf("%w: %s: %w", raftlog.ErrFailed, path, ErrReplaced), reopenAdvice}
}
