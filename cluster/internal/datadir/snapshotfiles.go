package datadir

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/diskread"
	"github.com/slim-cp/slim-cp/internal/files/durable"
)

// The Raft library keeps each snapshot in a folder of snapshotsDir, named TERM-INDEX-MILLISECONDS.
const (
	snapshotsDir = "snapshots"
	// stateFile has the state. The library checks it against the CRC in metaFile.
	stateFile = "state.bin"
	// metaFile has the snapshot's index, term and members, which the library believes unchecked.
	metaFile = "meta.json"
	// metaSumFile has the checksum of these. Version 0.8.0 and earlier neither write nor read it.
	metaSumFile = "meta.sum"
	// unfinishedSuffix ends the name of a snapshot that is being written or removed.
	unfinishedSuffix = ".tmp"
)

// snapshotName is the name of a snapshot's folder, which is also its id, and the position in that name.
type snapshotName struct {
	Position
	id string
}

func parseSnapshotName(id string) (name snapshotName, ok bool) {
	var milliseconds uint64
	_, err := fmt.Sscanf(id, "%d-%d-%d", &name.Term, &name.Index, &milliseconds)
	name.id = id
	return name, err == nil && id == fmt.Sprintf("%d-%d-%d", name.Term, name.Index, milliseconds)
}

// newestFirst orders snapshots as the library does.
func newestFirst(a, b snapshotName) int {
	return cmp.Or(cmp.Compare(b.Term, a.Term), cmp.Compare(b.Index, a.Index), cmp.Compare(b.id, a.id))
}

// snapshotFile returns the name, in the data directory, of a snapshot's folder or of a file in it.
func snapshotFile(id string, file ...string) string {
	return filepath.Join(append([]string{snapshotsDir, id}, file...)...)
}

// snapshotFolders are the folders of the snapshots in a data directory.
type snapshotFolders struct{ root *openedDir }

func (f snapshotFolders) path(id string, file ...string) string {
	return f.root.path(snapshotFile(id, file...))
}

// snapshotNames lists the finished snapshots, damaged or not, with the newest first.
func (f dirPath) snapshotNames() ([]snapshotName, error) {
	entries, err := os.ReadDir(f.path(snapshotsDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var names []snapshotName
	for _, entry := range entries {
		if name, ok := parseSnapshotName(entry.Name()); ok && entry.IsDir() {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, newestFirst)
	return names, err
}

// metaSum returns the content of metaSumFile. It leaves out the size and the CRC of the state, which
// are checked against the state itself.
func metaSum(meta *raft.SnapshotMeta) []byte {
	covered := fmt.Appendf(nil, "%d %d %d", meta.Term, meta.Index, meta.ConfigurationIndex)
	for _, server := range meta.Configuration.Servers {
		covered = fmt.Appendf(covered, " %d %q %q", server.Suffrage, server.ID, server.Address)
	}
	return []byte(checksumOf(covered) + "\n")
}

// readMeta reads a snapshot's metadata, and checks it against the folder's name, the state's size and,
// if there is one, the checksum.
func (f snapshotFolders) readMeta(name snapshotName) (*raft.SnapshotMeta, error) {
	content, err := readSmallFile(f.path(name.id, metaFile))
	if err != nil {
		return nil, err
	}
	meta := &raft.SnapshotMeta{}
	if err := json.Unmarshal(content, meta); err != nil {
		return nil, fmt.Errorf("%s: %w", metaFile, err)
	}
	if meta.ID != name.id || meta.Term != name.Term || meta.Index != name.Index {
		return nil, fmt.Errorf("%s does not fit the folder's name", metaFile)
	}
	if meta.Version != raft.SnapshotVersionMax || len(meta.Configuration.Servers) == 0 || meta.ConfigurationIndex > meta.Index {
		return nil, fmt.Errorf("%s has no valid version or members", metaFile)
	}
	state, err := os.Stat(f.path(name.id, stateFile))
	if err != nil {
		return nil, err
	}
	if state.Size() != meta.Size {
		return nil, fmt.Errorf("%s has %d bytes, and %s says %d", stateFile, state.Size(), metaFile, meta.Size)
	}
	sum, err := readSmallFile(f.path(name.id, metaSumFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, err
	case string(sum) != string(metaSum(meta)):
		return nil, fmt.Errorf("%s: %w", metaFile, errChecksum)
	}
	return meta, nil
}

// checkState reads a snapshot's state from the disk, and compares it with the CRC in its metadata.
func (f snapshotFolders) checkState(id string) error {
	content, err := readSmallFile(f.path(id, metaFile))
	if err != nil {
		return err
	}
	var stored struct{ CRC []byte }
	if err := json.Unmarshal(content, &stored); err != nil {
		return fmt.Errorf("%s: %w", metaFile, err)
	}
	sum := crc64.New(crc64.MakeTable(crc64.ECMA))
	if err := diskread.Copy(sum, f.path(id, stateFile)); err != nil {
		return fmt.Errorf("%s: %w", stateFile, err)
	}
	if !bytes.Equal(sum.Sum(nil), stored.CRC) {
		return fmt.Errorf("%s: %w", stateFile, errChecksum)
	}
	return nil
}

// addMetaSum gives a snapshot its checksum, unless it has one.
func (f snapshotFolders) addMetaSum(folder string, meta *raft.SnapshotMeta) error {
	path := f.path(folder, metaSumFile)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// The folder of the snapshots may be a link that leaves the data directory, so this goes by its path.
	return f.root.change(snapshotFile(folder, metaSumFile), func() error { return durable.WriteFile(path, metaSum(meta)) })
}

// fileStamps returns the stamps of a snapshot's files.
func (f snapshotFolders) fileStamps(id string) (stamps string) {
	for _, file := range []string{stateFile, metaFile, metaSumFile} {
		stamps += f.root.stamp(snapshotFile(id, file))
	}
	return stamps
}

// discard deletes a snapshot that was not finished. After a failed write the library leaves its folder,
// and leaves its state open. That would keep a full disk full, so the state is emptied first.
func (f snapshotFolders) discard(id string) error {
	return f.root.change(snapshotFile(id), func() error {
		_ = os.Truncate(f.path(id+unfinishedSuffix, stateFile), 0) // It is gone unless a write has failed.
		return os.RemoveAll(f.path(id + unfinishedSuffix))
	})
}

// remove deletes a snapshot, if it is there. It renames the folder first, since a snapshot that a crash
// has left half deleted would count as damaged.
func (f snapshotFolders) remove(id string) error {
	unfinished := f.path(id + unfinishedSuffix)
	err := f.root.change(snapshotFile(id), func() error {
		if err := os.Rename(f.path(id), unfinished); err != nil {
			return err
		}
		if err := durable.SyncDir(f.root.path(snapshotsDir)); err != nil {
			return err
		}
		return os.RemoveAll(unfinished)
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
