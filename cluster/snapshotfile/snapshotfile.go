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

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/files/durable"
	"github.com/slim-cp/slim-cp/internal/files/private"
)

// Write stores the snapshot that write produces at path, and returns its description. Afterwards the
// file is complete, verified and durable, or else unchanged. The snapshot is written under an
// unguessable name in the same directory, and renamed at the end, which replaces a symbolic link
// instead of following it. If path is not a regular file, such as a pipe, or is a process's open file,
// such as /proc/self/fd/3, Write writes to it directly, and makes such an open file private first.
func Write(path string, write func(io.Writer) error) (fsm.SnapshotInfo, error) {
	return writeIf(path, write, func(fsm.SnapshotInfo) error { return nil })
}

// writeIf implements Write. It replaces a regular file only if mayReplace accepts the new snapshot.
func writeIf(path string, write func(io.Writer) error, mayReplace func(fsm.SnapshotInfo) error) (info fsm.SnapshotInfo, err error) {
	if there, err := os.Stat(path); err == nil && (!there.Mode().IsRegular() || isDescriptor(path)) {
		return writeInPlace(path, write)
	}
	err = durable.Replace(path, func(file *os.File) (err error) {
		if info, err = writeAndVerify(file, write); err != nil {
			return err
		}
		return mayReplace(info)
	})
	return info, err
}

// isDescriptor reports whether a path is one of the symbolic links by which Linux names the open files
// of a process, such as /proc/self/fd/3. Such a path must be written in place: no temporary file can be
// created beside it, and a file that replaced a link in /dev would receive the output of every later
// process.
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

func writeInPlace(path string, write func(io.Writer) error) (fsm.SnapshotInfo, error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0) // append, since the open file may already have content
	if err != nil {
		return fsm.SnapshotInfo{}, err
	}
	if err := private.Restrict(file); err != nil {
		return fsm.SnapshotInfo{}, errors.Join(err, file.Close())
	}
	info, err := WriteTo(file, write)
	return info, errors.Join(err, file.Close())
}

// WriteTo copies the snapshot that write produces to out, verifies it meanwhile, and returns its
// description. After an error, part of it may have been written.
func WriteTo(out io.Writer, write func(io.Writer) error) (info fsm.SnapshotInfo, damage error) {
	copied, tee := io.Pipe()
	var verifying sync.WaitGroup
	verifying.Go(func() {
		info, damage = inspectBackup(copied)
		_, _ = io.Copy(io.Discard, copied) // drain the rest, so that a damaged snapshot does not block the writer
	})
	err := write(io.MultiWriter(out, tee))
	_ = tee.CloseWithError(err) // a nil error signals EOF
	verifying.Wait()
	if err != nil {
		return fsm.SnapshotInfo{}, err
	}
	return info, damage
}

// writeAndVerify writes a snapshot and reads it back, so that a file that cannot be restored is not
// mistaken for a backup.
func writeAndVerify(file *os.File, write func(io.Writer) error) (fsm.SnapshotInfo, error) {
	if err := write(file); err != nil {
		return fsm.SnapshotInfo{}, err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return fsm.SnapshotInfo{}, err
	}
	return inspectBackup(file)
}

// inspectBackup verifies a snapshot like fsm.InspectSnapshot, but also accepts an undamaged one of a
// newer schema. A backup job must keep working when the cluster is upgraded before the job's binary.
func inspectBackup(r io.Reader) (fsm.SnapshotInfo, error) {
	info, err := fsm.InspectSnapshot(r)
	if info.Schema > fsm.SchemaVersion {
		return info, nil
	}
	return info, err
}

// Inspect reads and verifies the snapshot file at path, and returns its description.
func Inspect(path string) (fsm.SnapshotInfo, error) {
	file, err := os.Open(path)
	if err != nil {
		return fsm.SnapshotInfo{}, err
	}
	defer file.Close() // Ignore the error: the file was only read.
	info, err := fsm.InspectSnapshot(file)
	if err != nil {
		return fsm.SnapshotInfo{}, fmt.Errorf("%s: %w", path, err)
	}
	return info, nil
}
