package migrate

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

const (
	// maxFileBytes limits the size of the database file, and of its write-ahead log.
	maxFileBytes = 1 << 30
	// copyName is the name of the copy that slim-cp-import opens.
	copyName = "copy.db"
)

// Absent reports whether there is certainly nothing at a path. A file that cannot be reached, as behind
// a broken symbolic link, is not absent, since it may have the user's secrets.
func Absent(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// Source describes a database file.
type Source struct {
	// SHA256 is the hash of the file followed by its write-ahead log, in hex.
	SHA256 string
	// InUse means that another process has the database open.
	InUse bool
}

// hashAndCopy hashes a database and its write-ahead log, and checks whether it is in use. Unless dir is
// empty, it also copies both files there.
func hashAndCopy(path, dir string) (source Source, err error) {
	if path, err = filepath.EvalSymlinks(path); err != nil { // the write-ahead log is beside the link's target
		return Source{}, err
	}
	sum := sha256.New()
	for _, suffix := range []string{"", "-wal"} {
		if suffix != "" && Absent(path+suffix) {
			break
		}
		file, err := openRegular(path + suffix)
		if err != nil {
			return Source{}, err
		}
		source.InUse = source.InUse || lockedByOtherProcess(file)
		content := io.LimitReader(file, maxFileBytes)
		if dir == "" {
			_, err = io.Copy(sum, content)
		} else {
			err = writeFile(filepath.Join(dir, copyName+suffix), io.TeeReader(content, sum))
		}
		if err := errors.Join(err, file.Close()); err != nil {
			return Source{}, err
		}
	}
	source.SHA256 = hex.EncodeToString(sum.Sum(nil))
	return source, nil
}

func openRegular(path string) (*os.File, error) {
	switch info, err := os.Stat(path); {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular(): // opening a pipe would block
		return nil, fmt.Errorf("%s is not a regular file", path)
	case info.Size() > maxFileBytes:
		return nil, fmt.Errorf("%s has %d bytes, at most %d are accepted", path, info.Size(), maxFileBytes)
	}
	return os.Open(path)
}

// lockedByOtherProcess reports whether another process has a lock on a file. SQLite in WAL mode holds one
// for as long as the database is open. A file system without locks reports none.
func lockedByOtherProcess(file *os.File) bool {
	lock := syscall.Flock_t{Type: syscall.F_WRLCK}
	return syscall.FcntlFlock(file.Fd(), syscall.F_GETLK, &lock) == nil && lock.Type != syscall.F_UNLCK
}

func writeFile(path string, content io.Reader) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	return errors.Join(err, file.Close())
}

// copyDatabase makes a consistent copy of the database in dir. It reads the files twice and compares
// the hashes, because the lock of a writer on another machine may not be visible.
func copyDatabase(path, dir string) (Source, error) {
	copied, err := hashAndCopy(path, dir)
	if err != nil {
		return Source{}, err
	}
	now, err := hashAndCopy(path, "")
	if err == nil && now.SHA256 != copied.SHA256 {
		err = errors.New("it changed while it was copied: stop upstream's control plane")
	}
	return now, err
}
