package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// logFile is the open log file, as a log store and a stable store. It guards bbolt, which assumes that
// nobody else touches its file and that a failed commit has changed nothing.
//
// Two things can go wrong with the file:
//
//   - It is gone: its path leads to no file, to another one, or to an error. The open file would accept
//     writes that the next start may not find, so they are refused until the file is back.
//   - It has failed: it is damaged, or a sync has failed. Every later call returns that ErrFailed.
type logFile struct {
	path   string
	bolt   *raftboltdb.BoltStore
	file   *os.File    // bbolt's own, since SMB refuses reads through another while bbolt holds its lock
	opened fs.FileInfo // what the path led to when the file was opened

	writeMu   sync.Mutex
	meta      metaPages // as the last write has left them
	fileBytes int64     // the largest size seen; bbolt never shrinks its file

	gone, failure atomic.Pointer[error]
	panicked      atomic.Bool
	hasBadPage    atomic.Bool // a read has met a page that a write must not touch
}

var errBadPage = errors.New("the log has a page that cannot be read")

// openLogFile opens a log file that exists.
func openLogFile(path string, readOnly bool) (*logFile, error) {
	f := &logFile{path: path}
	options := boltOptions()
	options.ReadOnly = readOnly
	options.OpenFile = func(name string, flags int, mode fs.FileMode) (_ *os.File, err error) {
		f.file, err = os.OpenFile(name, flags, mode)
		return f.file, err
	}
	var err error
	if f.bolt, err = openBolt(path, options); err != nil {
		return nil, err
	}
	if f.opened, err = os.Stat(path); err == nil {
		f.meta, err = readMetaPages(f.file)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%w: %w", ErrOpen, err), f.close())
	}
	return f, nil
}

func (f *logFile) close() error {
	if f.panicked.Load() { // bbolt may still hold its locks, and the process is about to end.
		return f.file.Close()
	}
	return f.bolt.Close()
}

func loadError(stored *atomic.Pointer[error]) error {
	if err := stored.Load(); err != nil {
		return *err
	}
	return nil
}

// fail makes an error the result of all later calls, unless the file has failed before.
func (f *logFile) fail(err error) error {
	f.failure.CompareAndSwap(nil, &err)
	return loadError(&f.failure)
}

// call runs a call of bbolt, unless the file has failed. bbolt panics on a damaged page, and a read
// beyond the end of a truncated file is a memory fault. Both become the file's failure, unless canGoOn.
func (f *logFile) call(call func() error, canGoOn func(reason any) bool) (err error) {
	if err := loadError(&f.failure); err != nil {
		return err
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		reason := recover()
		if reason == nil {
			return
		}
		if err = damagedFileError(f.path, reason); canGoOn(reason) {
			f.hasBadPage.Store(true)
			return
		}
		f.panicked.Store(true)
		err = f.fail(err)
	}()
	return call()
}

// read runs a call that changes nothing. The file goes on working after a bad page below its meta pages,
// since bbolt holds no lock then.
func (f *logFile) read(call func() error) error {
	return f.call(call, func(reason any) bool {
		_, isFault := reason.(interface{ Addr() uintptr })
		_, err := (&fileCheck{file: f.file, fileBytes: math.MaxUint64}).readNewestMeta()
		return !isFault && err == nil
	})
}

// write checks the file, and runs a commit of bbolt.
//
// A commit syncs its data pages, and then its meta page. If it fails before the meta page, as on a full
// disk, nothing has changed, and the next write may succeed. But if the second sync fails, the new meta
// page is in memory and not on the disk. The commit is then visible although Raft was told that it
// failed, and bbolt would reuse pages that the disk's meta page needs. So the file fails. The next start
// mends it, since raft-boltdb opens a file with an empty commit, which writes only a meta page.
func (f *logFile) write(commit func() error) error {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	if err := f.checkLocked(); err != nil {
		return err
	}
	commitErr := f.call(commit, func(any) bool { return false })
	meta, err := readMetaPages(f.file)
	switch {
	case err != nil:
		return f.fail(damagedFileError(f.path, err))
	case commitErr != nil && meta != f.meta:
		return f.fail(fmt.Errorf("%w: a sync of %s failed: %w", ErrFailed, f.path, commitErr))
	}
	f.meta = meta
	return commitErr
}

// whileUnchanged checks the file, and keeps writes away while it is read.
func (f *logFile) whileUnchanged(read func() error) error {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	if err := f.checkLocked(); err != nil {
		return err
	}
	return read()
}

// check returns an error if the file is gone or has failed. It does not wait for a write or a scrub,
// which has just checked the file itself.
func (f *logFile) check() error {
	if !f.writeMu.TryLock() {
		return errors.Join(loadError(&f.failure), loadError(&f.gone))
	}
	defer f.writeMu.Unlock()
	return f.checkLocked()
}

func (f *logFile) checkLocked() error {
	if err := loadError(&f.failure); err != nil {
		return err
	}
	found, err := os.Stat(f.path)
	switch {
	case errors.Is(err, fs.ErrPermission): // The file may well be there.
	case IsOutOfReach(err):
		return f.markGone(fmt.Errorf("%s cannot be reached: %w", f.path, err))
	case err != nil || !os.SameFile(found, f.opened):
		return f.markGone(Damaged(fmt.Errorf("%s %w", f.path, ErrGone)))
	case found.Size() < f.fileBytes:
		return f.fail(damagedFileError(f.path, fmt.Sprintf("it was cut from %d to %d bytes", f.fileBytes, found.Size())))
	default:
		f.fileBytes = found.Size()
	}
	f.gone.Store(nil)
	// bbolt would silently go on from the meta page of an older copy, or from the older of its two.
	switch meta, err := readMetaPages(f.file); {
	case err != nil:
		return f.fail(damagedFileError(f.path, err))
	case meta != f.meta:
		return f.fail(damagedFileError(f.path, "it was overwritten while this replica had it open"))
	}
	return nil
}

func (f *logFile) markGone(err error) error {
	f.gone.Store(&err)
	return err
}

// The methods below implement raft.LogStore and raft.StableStore.

func (f *logFile) FirstIndex() (index uint64, err error) {
	err = f.read(func() (err error) { index, err = f.bolt.FirstIndex(); return err })
	return index, err
}

func (f *logFile) LastIndex() (index uint64, err error) {
	err = f.read(func() (err error) { index, err = f.bolt.LastIndex(); return err })
	return index, err
}

func (f *logFile) GetLog(index uint64, log *raft.Log) error {
	return f.read(func() error { return f.bolt.GetLog(index, log) })
}

func (f *logFile) StoreLog(log *raft.Log) error { return f.StoreLogs([]*raft.Log{log}) }

func (f *logFile) StoreLogs(logs []*raft.Log) error {
	return f.write(func() error { return f.bolt.StoreLogs(logs) })
}

// DeleteRange does not compact a log with a bad page, since the file would fail at that page.
func (f *logFile) DeleteRange(first, last uint64) error {
	if f.hasBadPage.Load() {
		if end, err := f.LastIndex(); err != nil || last < end {
			return errBadPage
		}
	}
	return f.write(func() error { return f.bolt.DeleteRange(first, last) })
}

func (f *logFile) Get(key []byte) (value []byte, err error) {
	err = f.read(func() (err error) { value, err = f.bolt.Get(key); return err })
	return value, err
}

func (f *logFile) GetUint64(key []byte) (value uint64, err error) {
	err = f.read(func() (err error) { value, err = f.bolt.GetUint64(key); return err })
	return value, err
}

func (f *logFile) Set(key, value []byte) error {
	return f.write(func() error { return f.bolt.Set(key, value) })
}

func (f *logFile) SetUint64(key []byte, value uint64) error {
	return f.write(func() error { return f.bolt.SetUint64(key, value) })
}
