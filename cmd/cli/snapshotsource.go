package cli

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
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
	// explain, if set, adds to the error of an invalid snapshot how it was chosen.
	explain func(error) error
}

func (f checkedSnapshot) reader() io.Reader { return io.NewSectionReader(f.content, 0, f.size) }

// name returns the source for people.
func (f checkedSnapshot) name() string {
	if f.source == input.Stdin {
		return "standard input"
	}
	return f.source
}

// receiveStream keeps a snapshot that can be read only once. It stops at the first bytes that no snapshot has.
func receiveStream(source string, stream io.Reader) (checkedSnapshot, error) {
	kept := &spool{from: stream}
	if fsm.SkimSnapshot(kept); kept.err != nil {
		kept.close()
		return checkedSnapshot{}, kept.err
	}
	return checkedSnapshot{source: source, content: kept.content(), size: kept.size, close: kept.close}, nil
}

// openSnapshot opens a snapshot once, and verifies it.
func openSnapshot(c *client.Client, command *cobra.Command, source string) (file checkedSnapshot, err error) {
	if bucket.IsURL(source) {
		file, err = downloadSnapshot(c, command, source)
	} else {
		file, err = openSnapshotFile(c, command, source)
	}
	if err != nil {
		return file, err
	}
	if file.info, err = fsm.InspectSnapshot(file.reader()); err != nil {
		file.close()
		if err = fmt.Errorf("%s: %w", file.name(), err); file.explain != nil {
			err = file.explain(err)
		}
	}
	return file, err
}

func openSnapshotFile(c *client.Client, command *cobra.Command, path string) (checkedSnapshot, error) {
	if stat, err := os.Stat(path); err == nil && stat.Mode().IsRegular() && path != input.Stdin {
		opened, err := os.Open(path) //nolint:gosec // The user names the file.
		return checkedSnapshot{source: path, content: opened, size: stat.Size(), close: func() { _ = opened.Close() }}, err
	}
	ctx, cancel := snapshotReadContext(c, command)
	defer cancel()
	return input.Stream(ctx, path, input.Snapshot, func(stream io.Reader) (checkedSnapshot, error) { return receiveStream(path, stream) })
}

// snapshotReadContext returns the context for reading a snapshot, which ends after --timeout or defaultLongWait.
func snapshotReadContext(c *client.Client, command *cobra.Command) (context.Context, context.CancelFunc) {
	ctx, cancel := c.FileReadContext(command)
	if _, given := ctx.Deadline(); given {
		return ctx, cancel
	}
	ctx, expire := context.WithTimeout(ctx, defaultLongWait)
	return ctx, func() { expire(); cancel() }
}
