package durable

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

const (
	temporarySuffix = ".tmp"
	temporaryFlags  = os.O_WRONLY | os.O_CREATE | os.O_TRUNC
)

// WriteFile replaces a file atomically, so that a crash leaves the old or the new content. The file's
// mode is 0600. No other user may be able to write to the directory, since the name of the temporary
// file is predictable.
func WriteFile(path string, content []byte) error {
	file, err := os.OpenFile(path+temporarySuffix, temporaryFlags, 0o600)
	if err != nil {
		return err
	}
	return fillAndRename(file, path, content, nil)
}

// WriteFileIn is like WriteFile, for a file below a directory that is open. If the directory's path leads
// to another directory by now, it fails and changes nothing there.
func WriteFileIn(dir *os.Root, name string, content []byte) error {
	file, err := dir.OpenFile(name+temporarySuffix, temporaryFlags, 0o600)
	if err != nil {
		return err
	}
	path := filepath.Join(dir.Name(), name)
	return fillAndRename(file, path, content, func() error { // The other directory may have a temporary file too.
		written, writtenErr := dir.Stat(name + temporarySuffix)
		found, foundErr := os.Stat(path + temporarySuffix)
		if err := cmp.Or(writtenErr, foundErr); err != nil || os.SameFile(written, found) {
			return err
		}
		return &fs.PathError{Op: "rename", Path: path + temporarySuffix, Err: fs.ErrNotExist}
	})
}

// fillAndRename calls check, unless it is nil, just before the rename.
func fillAndRename(temporary *os.File, path string, content []byte, check func() error) error {
	_, err := temporary.Write(content)
	if err := errors.Join(err, temporary.Sync(), temporary.Close()); err != nil {
		return err
	}
	if check != nil {
		if err := check(); err != nil {
			return err
		}
	}
	if err := os.Rename(path+temporarySuffix, path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// Replace is like WriteFile, but safe in a directory that others may write to: nobody can guess the
// name of the temporary file, and a link at path is replaced, not followed. fill writes the content.
func Replace(path string, fill func(*os.File) error) error {
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.tmp") // mode 0600, O_EXCL
	if failed := (*fs.PathError)(nil); errors.As(err, &failed) {
		failed.Path = path // Report the final path: the temporary name would mean nothing to the user.
	}
	if err != nil {
		return err
	}
	defer os.Remove(file.Name()) //nolint:errcheck // It is gone after the rename.
	if err := cmp.Or(fill(file), file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(file.Name(), path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir syncs a directory, so that the creation, renaming and deletion of its files survive a crash.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
