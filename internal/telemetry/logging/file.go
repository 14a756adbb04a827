package logging

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// File is a log file of limited size. When it is full it is renamed to PATH.1, replacing the previous
// PATH.1. Write blocks on the disk, so wrap the File in a Writer.
type File struct {
	Path    string
	MaxSize int // bytes
}

// Write appends a line. It opens the file each time, so other tools may move the file away. Writing an
// empty line creates the file, and tests that it is writable.
func (f File) Write(line []byte) (int, error) {
	if info, err := os.Lstat(f.Path); err == nil && !info.Mode().IsRegular() {
		return 0, fmt.Errorf("%s is not a regular file", f.Path)
	} else if err == nil && info.Size()+int64(len(line)) > int64(f.MaxSize) {
		if err := os.Rename(f.Path, f.Path+".1"); err != nil {
			return 0, err
		}
	}
	file, err := os.OpenFile(f.Path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return 0, err
	}
	n, err := file.Write(line)
	return n, errors.Join(err, file.Close())
}
