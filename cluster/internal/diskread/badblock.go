package diskread

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// trialBytes is the size of the test write that checks whether a disk works.
const trialBytes = 256 << 10

// ErrBadBlock means that a part of a file cannot be read, on a volume that otherwise works. Bad sectors
// show so, and so does a flipped bit on btrfs or ZFS, which check their data.
var ErrBadBlock = errors.New("the disk has a bad block")

// Cached reads a file through the cache, and recognises a bad block as File does.
type Cached struct{ File *os.File }

// ReadAt implements io.ReaderAt.
func (c Cached) ReadAt(p []byte, offset int64) (int, error) {
	return readOrDiagnose(c.File, func() (int, error) { return c.File.ReadAt(p, offset) })
}

// readOrDiagnose runs a read of a file. After an I/O error it tests the volume, and reads again. If a
// volume was only away for a moment, the file must not count as damaged, so the tests surround that read.
func readOrDiagnose(file *os.File, read func() (int, error)) (int, error) {
	n, err := read()
	if !isIOError(err) || !isVolumeWorking(file) {
		return n, err
	}
	if n, err = read(); !isIOError(err) || !isVolumeWorking(file) {
		return n, err
	}
	// The system's error is only text here, since a caller would take it for a file that is out of reach.
	return n, fmt.Errorf("%w: %s", ErrBadBlock, err.Error())
}

// isVolumeWorking reports whether the volume of an open file takes a write. If the file's path leads
// elsewhere, that cannot be tested.
func isVolumeWorking(file *os.File) bool {
	return IsInPlace(file) && TrialWrite(filepath.Dir(file.Name())) == nil
}

// IsInPlace reports whether an open file's path still leads to it.
func IsInPlace(file *os.File) bool {
	opened, openedErr := file.Stat()
	found, foundErr := os.Stat(file.Name())
	return openedErr == nil && foundErr == nil && os.SameFile(opened, found)
}

func isIOError(err error) bool {
	errno, ok := errors.AsType[syscall.Errno](err)
	return ok && slices.Contains(ioErrors, errno)
}

// TrialWrite writes and syncs a file without a name in a directory, and returns an error if the disk does
// not accept it.
func TrialWrite(dir string) error {
	file, err := os.CreateTemp(dir, "write-test-*.tmp")
	if err != nil {
		return err
	}
	if err = os.Remove(file.Name()); err == nil {
		_, err = file.Write(make([]byte, trialBytes))
	}
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}
