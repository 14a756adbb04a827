package snapshotfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/slim-cp/slim-cp/cluster/durable"
	"github.com/slim-cp/slim-cp/fsm"
)

// Write makes the file at path out of what write writes, and says what it holds.
// The file is complete, checked and durable, or it is what it was before: it is
// written beside its place under a name that nobody can guess, and moved there at the
// end, over a link and never through one. What is there and is no regular file, such as
// a pipe, is written to, and so is an open file of a process, such as /proc/self/fd/3.
func Write(path string, write func(io.Writer) error) (info fsm.SnapshotInfo, err error) {
	if there, err := os.Stat(path); err == nil && (!there.Mode().IsRegular() || isDescriptor(path)) {
		return writeThrough(path, write)
	}
	err = durable.Replace(path, func(file *os.File) (err error) {
		info, err = fill(file, write)
		return err
	})
	return info, err
}

// isDescriptor reports whether a path is one of the links by which Linux names the open
// files of a process. No file can be made beside them, and in /dev none may take their
// place: every later process would write to it.
func isDescriptor(path string) bool {
	info, err := os.Lstat(path)
	if err != nil || info.Mode()&fs.ModeSymlink == 0 {
		return false
	}
	folder, err := filepath.Abs(filepath.Dir(path))
	if err == nil {
		folder, err = filepath.EvalSymlinks(folder)
	}
	return err == nil && (folder == "/dev" || strings.HasPrefix(folder, "/proc/"))
}

func writeThrough(path string, write func(io.Writer) error) (fsm.SnapshotInfo, error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0) // behind what is in the open file already
	if err != nil {
		return fsm.SnapshotInfo{}, err
	}
	info, err := WriteTo(file, write)
	return info, errors.Join(err, file.Close())
}

// WriteTo passes on what write writes, checks it meanwhile, and says what it holds.
// After an error a part of it may have been passed on.
func WriteTo(out io.Writer, write func(io.Writer) error) (info fsm.SnapshotInfo, damage error) {
	copied, tee := io.Pipe()
	var judging sync.WaitGroup
	judging.Go(func() {
		info, damage = inspectBackup(copied)
		_, _ = io.Copy(io.Discard, copied) // what is wrong must not hold up the writer
	})
	err := write(io.MultiWriter(out, tee))
	_ = tee.CloseWithError(err) // nil: the end
	judging.Wait()
	if err != nil {
		return fsm.SnapshotInfo{}, err
	}
	return info, damage
}

// fill writes a snapshot and reads it back: what cannot be restored must not pass
// for a backup.
func fill(file *os.File, write func(io.Writer) error) (fsm.SnapshotInfo, error) {
	if err := write(file); err != nil {
		return fsm.SnapshotInfo{}, err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return fsm.SnapshotInfo{}, err
	}
	return inspectBackup(file)
}

// inspectBackup also accepts an undamaged snapshot of a newer schema. A backup job must go on
// when the cluster is upgraded before it.
func inspectBackup(r io.Reader) (fsm.SnapshotInfo, error) {
	info, err := fsm.InspectSnapshot(r)
	if info.Schema > fsm.SchemaVersion {
		return info, nil
	}
	return info, err
}

// Inspect reads and checks the file at path, and says what it holds.
func Inspect(path string) (fsm.SnapshotInfo, error) {
	file, err := os.Open(path)
	if err != nil {
		return fsm.SnapshotInfo{}, err
	}
	defer file.Close() // nothing was written
	info, err := fsm.InspectSnapshot(file)
	if err != nil {
		return fsm.SnapshotInfo{}, fmt.Errorf("%s: %w", path, err)
	}
	return info, nil
}
