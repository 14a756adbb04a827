package datadir

import (
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/internal/files/durable"
)

// maxUnsyncedBytes is how much of a snapshot is written between two syncs. The library syncs only at the
// end, and for a large state that one call would take long enough to count as hung.
const maxUnsyncedBytes = 16 << 20

// Create implements raft.SnapshotStore. The snapshot's folder and files get the modes 0700 and 0600, so
// that copies of them stay private too.
func (s *snapshotStore) Create(
	version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, transport raft.Transport,
) (raft.SnapshotSink, error) {
	root := s.folders.root
	if err := root.makeSubdir(snapshotsDir); err != nil { // Somebody may have deleted it.
		return nil, err
	}
	sink := &snapshotSink{folders: s.folders}
	err := root.change(snapshotsDir, func() (err error) {
		sink.SnapshotSink, err = s.files.Create(version, index, term, members, membersIndex, transport)
		if err != nil { // The library leaves its folder.
			return errors.Join(err, durable.RemoveLeftovers(root.path(snapshotsDir), fmt.Sprintf("%d-%d-*%s", term, index, unfinishedSuffix)))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	folder := sink.ID() + unfinishedSuffix
	makePrivate(s.folders.path(folder), metaFile, stateFile)
	// This write also syncs the folder, with the names of the library's two files. The library does not.
	meta := &raft.SnapshotMeta{Index: index, Term: term, Configuration: members, ConfigurationIndex: membersIndex}
	if err := s.folders.addMetaSum(folder, meta); err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	name := snapshotName{Index: index, Term: term, id: sink.ID()}
	sink.finish = sync.OnceValue(func() error { return s.finish(name, sink) }) // The library closes a sink twice.
	return sink, nil
}

// snapshotSink is the library's sink, with each of its calls timed.
type snapshotSink struct {
	raft.SnapshotSink
	folders       snapshotFolders
	finish        func() error
	unsyncedBytes int
}

// Write implements io.Writer.
func (s *snapshotSink) Write(p []byte) (n int, err error) {
	root, state := s.folders.root, snapshotFile(s.ID()+unfinishedSuffix, stateFile)
	err = root.calls.Time(state, nil, func() (err error) { n, err = s.SnapshotSink.Write(p); return err })
	if s.unsyncedBytes += n; err != nil || s.unsyncedBytes < maxUnsyncedBytes {
		return n, err
	}
	s.unsyncedBytes = 0
	return n, root.change(state, func() error {
		file, err := os.OpenFile(root.path(state), os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return errors.Join(file.Sync(), file.Close())
	})
}

// Close implements io.Closer.
func (s *snapshotSink) Close() error { return s.finish() }

// Cancel implements raft.SnapshotSink.
func (s *snapshotSink) Cancel() error {
	return errors.Join(s.folders.root.calls.Time(snapshotFile(s.ID()), nil, s.SnapshotSink.Cancel), s.folders.discard(s.ID()))
}
