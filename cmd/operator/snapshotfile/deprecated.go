// Package snapshotfile writes and checks snapshot files.
//
// Deprecated: Use [github.com/slim-cp/slim-cp/cluster/snapshotfile].
package snapshotfile

import (
	"io"

	"github.com/slim-cp/slim-cp/cluster/snapshotfile"
	"github.com/slim-cp/slim-cp/fsm"
)

// Write is [snapshotfile.Write].
func Write(path string, write func(io.Writer) error) (fsm.SnapshotInfo, error) {
	return snapshotfile.Write(path, write)
}

// Inspect is [snapshotfile.Inspect].
func Inspect(path string) (fsm.SnapshotInfo, error) { return snapshotfile.Inspect(path) }
