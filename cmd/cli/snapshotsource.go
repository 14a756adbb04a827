package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/server/backup/bucket"
)

// checkedSnapshot is an open snapshot that has been verified, and can be read repeatedly.
type checkedSnapshot struct {
	source  string // the file's path, or the object's URL
	content io.ReaderAt
	size    int64
	info    fsm.SnapshotInfo
	close   func()
}

func (f checkedSnapshot) reader() io.Reader { return io.NewSectionReader(f.content, 0, f.size) }

func snapshotInMemory(source string, content []byte) checkedSnapshot {
	return checkedSnapshot{source: source, content: bytes.NewReader(content), size: int64(len(content)), close: func() {}}
}

// openSnapshot opens a snapshot once, and verifies it. One from a pipe or a bucket is kept in memory.
func (t *commandTree) openSnapshot(command *cobra.Command, source string) (file checkedSnapshot, err error) {
	if bucket.IsURL(source) {
		file, err = t.downloadSnapshot(command, source)
	} else {
		file, err = t.openSnapshotFile(command, source)
	}
	if err != nil {
		return file, err
	}
	if file.info, err = fsm.InspectSnapshot(file.reader()); err != nil {
		file.close()
		return file, fmt.Errorf("%s: %w", file.source, err)
	}
	return file, nil
}

func (t *commandTree) openSnapshotFile(command *cobra.Command, path string) (checkedSnapshot, error) {
	if stat, err := os.Stat(path); err == nil && stat.Mode().IsRegular() && path != input.Stdin {
		opened, err := os.Open(path) //nolint:gosec // The user names the file.
		return checkedSnapshot{source: path, content: opened, size: stat.Size(), close: func() { _ = opened.Close() }}, err
	}
	ctx, cancel := t.snapshotReadContext(command)
	defer cancel()
	content, err := input.Read(ctx, path, input.Snapshot)
	return snapshotInMemory(path, content), err
}

// snapshotReadContext returns the context for reading a snapshot, which ends after --timeout or defaultLongWait.
func (t *commandTree) snapshotReadContext(command *cobra.Command) (context.Context, context.CancelFunc) {
	ctx, cancel := t.fileReadContext(command)
	if _, given := ctx.Deadline(); given {
		return ctx, cancel
	}
	ctx, expire := context.WithTimeout(ctx, defaultLongWait)
	return ctx, func() { expire(); cancel() }
}
