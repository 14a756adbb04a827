package raftnet

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// These tests show what the library does by itself with damaged files, and with logs that differ. Each
// names the code that works around it.

// bareFollower is a replica of the library without members, to which a test sends a leader's requests.
type bareFollower struct {
	*raft.Raft
	t      *testing.T
	log    *failingStore
	leader *raft.InmemTransport
}

type failingStore struct {
	*raft.InmemStore
	err error
}

func (s *failingStore) StoreLogs(logs []*raft.Log) error {
	if s.err != nil {
		return s.err
	}
	return s.InmemStore.StoreLogs(logs)
}

type discardingFSM struct{ raft.MockFSM }

func (*discardingFSM) Restore(io.ReadCloser) error { return nil }

// followerWith returns a follower whose log has entries of the given terms.
func followerWith(t *testing.T, terms ...uint64) *bareFollower {
	t.Helper()
	suite.LibraryFault(t)
	config := raft.DefaultConfig()
	config.LocalID, config.Logger = "a", hclog.NewNullLogger()
	_, own := raft.NewInmemTransport("a")
	f := &bareFollower{t: t, log: &failingStore{InmemStore: raft.NewInmemStore()}}
	_, f.leader = raft.NewInmemTransportWithTimeout("b", time.Minute)
	f.leader.Connect("a", own)
	var err error
	if f.Raft, err = raft.NewRaft(config, &discardingFSM{}, f.log, f.log, raft.NewInmemSnapshotStore(), own); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Shutdown().Error() })
	f.accepts(0, 0, 0, terms...)
	return f
}

var bareHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b"), Addr: []byte("b")}

// accepts sends entries of the given terms after a previous one, with a commit index.
func (f *bareFollower) accepts(index, term, commit uint64, terms ...uint64) bool {
	f.t.Helper()
	request := &raft.AppendEntriesRequest{RPCHeader: bareHeader, Term: 9, PrevLogEntry: index, PrevLogTerm: term, LeaderCommitIndex: commit}
	for i, term := range terms {
		request.Entries = append(request.Entries, &raft.Log{Index: index + 1 + uint64(i), Term: term, Data: []byte(time.Now().String())})
	}
	var response raft.AppendEntriesResponse
	if err := f.leader.AppendEntries("a", "a", request, &response); err != nil {
		f.t.Fatal(err)
	}
	return response.Success
}

func (f *bareFollower) install(index, term uint64) {
	f.t.Helper()
	request := &raft.InstallSnapshotRequest{
		RPCHeader: bareHeader, SnapshotVersion: 1, Term: 9, LastLogIndex: index, LastLogTerm: term, Configuration: raft.EncodeConfiguration(raft.Configuration{}),
	}
	var response raft.InstallSnapshotResponse
	if err := f.leader.InstallSnapshot("a", "a", request, &response, strings.NewReader("")); err != nil || !response.Success {
		f.t.Fatal("the snapshot is refused:", err)
	}
}

func wantFault(t *testing.T, seen bool) {
	t.Helper()
	if !seen {
		t.Error("the library no longer has the fault: the remedy can go")
	}
}

// See Gate.correctAppend.
func TestTheLibraryCommitsEntriesThatItHasNotCompared(t *testing.T) {
	f := followerWith(t, 1, 1, 1)
	wantFault(t, f.accepts(1, 1, 3) && f.CommitIndex() == 3)
}

// See Gate.correctAppend, and hashicorp/raft#697.
func TestTheLibraryRefusesEntriesAfterItsSnapshot(t *testing.T) {
	f := followerWith(t, 1)
	f.install(5, 2)
	wantFault(t, f.accepts(5, 2, 0, 2) && !f.accepts(5, 2, 0, 3))
}

// See Gate.findOtherContent.
func TestTheLibraryComparesNoContents(t *testing.T) {
	wantFault(t, followerWith(t, 1, 1).accepts(1, 1, 0, 1, 1))
}

// See datadir.Dir.RecordInstalled.
func TestTheLibraryKeepsEntriesThatASnapshotContradicts(t *testing.T) {
	f := followerWith(t, 1, 1, 1)
	f.install(3, 2)
	wantFault(t, f.log.GetLog(3, &raft.Log{}) == nil)
}

// See datadir.Dir.ProtectCommitted.
func TestTheLibraryAppendsEntriesThatContradictItsSnapshot(t *testing.T) {
	f := followerWith(t, 1)
	f.install(2, 1)
	wantFault(t, f.accepts(1, 1, 0, 2))
}

// See raftlog.Watchdog.Logs.
func TestTheLibraryCountsEntriesThatItHasDeleted(t *testing.T) {
	f := followerWith(t, 1, 1)
	f.log.err = errors.New("no space left on device")
	f.accepts(1, 1, 0, 2)
	f.log.err = nil
	wantFault(t, !f.accepts(1, 1, 0, 2))
}

// See datadir.Dir.UndoInterruptedBootstrap.
func TestTheLibraryCannotRepeatABootstrap(t *testing.T) {
	suite.LibraryFault(t)
	config, store := raft.DefaultConfig(), raft.NewInmemStore()
	config.LocalID = "a"
	members := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}}}
	if err := store.SetUint64([]byte("CurrentTerm"), 1); err != nil {
		t.Fatal(err)
	}
	wantFault(t, errors.Is(raft.BootstrapCluster(config, store, store, raft.NewInmemSnapshotStore(), nil, members), raft.ErrCantBootstrap))
}

// damagedStore returns the library's store with one snapshot, in one of whose files a text is replaced.
func damagedStore(t *testing.T, file, old, replacement string) *raft.FileSnapshotStore {
	t.Helper()
	suite.LibraryFault(t)
	dir := t.TempDir()
	store, err := raft.NewFileSnapshotStoreWithLogger(dir, 2, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	sink, err := store.Create(1, 25, 2, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, writeErr := sink.Write([]byte("state"))
	closeErr := sink.Close()
	path := filepath.Join(dir, "snapshots", sink.ID(), file)
	content, readErr := os.ReadFile(path)
	if err := errors.Join(writeErr, closeErr, readErr, os.WriteFile(path, bytes.Replace(content, []byte(old), []byte(replacement), 1), 0o600)); err != nil {
		t.Fatal(err)
	}
	return store
}

// See datadir's snapshotStore.
func TestTheLibraryBelievesASnapshotsMetadata(t *testing.T) {
	list, _ := damagedStore(t, "meta.json", `"Index":25`, `"Index":65`).List()
	wantFault(t, len(list) == 1 && list[0].Index == 65)
}

// See datadir's snapshotStore.
func TestTheLibraryListsASnapshotThatItCannotOpen(t *testing.T) {
	store := damagedStore(t, "state.bin", "state", "stale")
	before, _ := store.List()
	_, _, err := store.Open(before[0].ID)
	after, _ := store.List()
	wantFault(t, err != nil && len(after) == 1)
}

// See memberTransport.deliverEntries.
func TestTheLibraryRefusesEntriesThatItCannotWrite(t *testing.T) {
	f := followerWith(t, 1)
	f.log.err = errors.New("no space left on device")
	wantFault(t, !f.accepts(1, 1, 0, 1)) // An error would end the test.
}
