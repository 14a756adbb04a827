package datadir

import (
	"errors"

	"github.com/slim-cp/slim-cp/cluster/internal/diskread"
)

// Mend checks that the files of a running replica are still those that it has written, and writes the
// small ones again if somebody has deleted or changed them. For a snapshot it sets SnapshotDamage.
//
// Call it only while Log.CheckFile succeeds. Otherwise the files may be another replica's by now,
// or on their way to be deleted. It must not run concurrently with itself or with Close.
func (d *Dir) Mend() error {
	if d.root.isInMemory() {
		return nil
	}
	if err := d.root.check(); err != nil {
		return err
	}
	d.repairs.Store(new(d.root.listRepairs()))
	failures := []error{d.snapshots.checkNewest()}
	for _, file := range []struct {
		name   string
		repair func() (repaired bool, err error)
	}{
		{lockFile, d.repairLock},
		{identityFile, d.repairIdentity},
		{committedFile, d.committed.repair},
		{fencedFile, func() (bool, error) { return d.fenced.repair(d.root, fencedFile) }},
		{distrustedFile, func() (bool, error) { return d.diverged.repair(d.root, distrustedFile) }},
	} {
		repaired, err := file.repair()
		if repaired && err == nil {
			d.warnOfRepair(file.name)
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

// EvictSmallFiles makes the next Mend read the small files from the disk, and not from the kernel's cache.
func (d *Dir) EvictSmallFiles() {
	if !d.root.isInMemory() {
		d.root.evict(identityFile, keysFile, committedFile)
	}
}

func (f dirPath) evict(names ...string) {
	for _, name := range names {
		diskread.Evict(f.path(name))
	}
}

func (d *Dir) warnOfRepair(name string) {
	d.logger.Warn("a file of the data directory was deleted, replaced or damaged, and is written again", "file", d.root.path(name))
}

// repairLock locks the directory again if the lock file is not the one that this process holds.
func (d *Dir) repairLock() (bool, error) {
	if diskread.IsInPlace(d.lock) {
		return false, nil
	}
	return true, d.root.change(lockFile, func() error {
		lock, err := lockDir(string(d.root.dirPath))
		if err != nil {
			return err
		}
		d.lock, lock = lock, d.lock
		return lock.Close()
	})
}
