package backup

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Files of a time when the clock was ahead neither displace what is saved now nor
// stay for ever.
func TestSavedFilesAreOrderedByWhatTheyHold(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{
		"slim-cp-20310101T000000Z-000001-000000000010.snapshot",
		"slim-cp-20320101T000000Z-000001-000000000020.snapshot",
		"slim-cp-20330101T000000Z-000001-000000000030.snapshot",
		"slim-cp-mine.snapshot",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s := &Schedule{settings: config.Snapshots{Path: dir, Retain: 2}, logger: hclog.NewNullLogger(), now: time.Now}
	wrote := []string{"slim-cp-20260101T000000Z-000001-000000000040.snapshot", "slim-cp-20260101T000001Z-000001-000000000050.snapshot"}
	for _, name := range wrote {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := s.pruneOldFiles(name); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := s.listFiles(); err != nil || !slices.Equal(got, wrote) {
		t.Errorf("files are %v, %v", got, err)
	}
	// A cluster that begins anew counts from one: what was just written stays.
	anew := "slim-cp-20260102T000000Z-000001-000000000003.snapshot"
	if err := os.WriteFile(filepath.Join(dir, anew), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := s.pruneOldFiles(anew); err != nil {
		t.Fatal(err)
	}
	if got, err := s.listFiles(); err != nil || !slices.Equal(got, []string{anew, wrote[1]}) {
		t.Errorf("files are %v, %v", got, err)
	}
	if _, err := os.Stat(filepath.Join(dir, "slim-cp-mine.snapshot")); err != nil {
		t.Error("a file of an operator was removed:", err)
	}
	// Numbers that are longer than their width are larger ones.
	longer := []string{"slim-cp-20260103T000000Z-1000000-000000000001.snapshot", "slim-cp-20260103T000001Z-1000000-1000000000000.snapshot"}
	for _, name := range longer {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := s.listFiles(); err != nil || !slices.Equal(got, append([]string{anew, wrote[1]}, longer...)) {
		t.Errorf("files are %v, %v", got, err)
	}
}

// What an idle cluster writes for itself is no reason to save its state again: each file
// would take the place of an older one.
func TestAnIdleClusterIsSavedOnce(t *testing.T) {
	store, index := fsm.New(), uint64(0)
	apply := func(command *slimcppb.Command) {
		t.Helper()
		index++
		command.Generation, command.TimeUnixNanos = 1, time.Unix(1e9, 0).UnixNano()+int64(index)
		for _, result := range store.Apply(index, 2, &slimcppb.Entry{Commands: []*slimcppb.Command{command}}) {
			if result.Err != nil {
				t.Fatal(result.Err)
			}
		}
	}
	segment := func(name string) *slimcppb.Command {
		return &slimcppb.Command{RequestId: name, Payload: &slimcppb.Command_AddSegment{AddSegment: &slimcppb.AddSegment{Name: name}}}
	}
	leader := func(replica string) *slimcppb.Command {
		return &slimcppb.Command{Term: 2, Payload: &slimcppb.Command_LeaderStarted{LeaderStarted: &slimcppb.LeaderStarted{Term: 2, ReplicaId: replica, BootId: "b"}}}
	}
	apply(&slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: 2}}})
	apply(leader("cp-1-00000001"))
	apply(&slimcppb.Command{Payload: &slimcppb.Command_RecordReplica{RecordReplica: &slimcppb.RecordReplica{ReplicaId: "cp-2-00000002", Schema: 2}}})
	apply(segment("a"))

	dir := filepath.Join(t.TempDir(), "saved")
	s := &Schedule{
		settings: config.Snapshots{Path: dir, Retain: 10}, logger: hclog.NewNullLogger(), now: time.Now, view: store.View, clusterIDByFile: map[string]string{},
		checkMayWrite: func(string) error { return nil },
		save: func(_ context.Context, w io.Writer) (fsm.SnapshotInfo, error) {
			view := store.View()
			return fsm.SnapshotInfo{Generation: view.Generation(), Index: view.Index()}, view.Snapshot().Write(w)
		},
	}
	saved := func() int {
		t.Helper()
		if err := s.saveIfChanged(t.Context(), false); err != nil {
			t.Fatal(err)
		}
		files, err := s.listFiles()
		if err != nil {
			t.Fatal(err)
		}
		return len(files)
	}
	if n := saved(); n != 1 {
		t.Fatalf("%d files", n)
	}
	apply(&slimcppb.Command{Term: 2, Payload: &slimcppb.Command_Probe{Probe: &slimcppb.Probe{
		Confirmed: []*slimcppb.ConfirmedIndex{{ReplicaId: "cp-2-00000002", Index: index}}, ForgetRequests: index,
	}}})
	apply(&slimcppb.Command{Term: 2, Payload: &slimcppb.Command_Checkpoint{Checkpoint: &slimcppb.Checkpoint{}}})
	apply(leader("cp-2-00000002"))
	if n := saved(); n != 1 {
		t.Errorf("%d files of a cluster that is idle", n)
	}
	apply(segment("b"))
	if n := saved(); n != 2 {
		t.Errorf("%d files after a change", n)
	}
	files, err := s.listFiles()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, files[1])); err != nil {
		t.Fatal(err)
	}
	if n := saved(); n != 2 {
		t.Errorf("%d files after the newest one was removed", n)
	}
}
