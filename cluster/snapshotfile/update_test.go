package snapshotfile_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/slim-cp/slim-cp/cluster/snapshotfile"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/server/backup/snapshottest"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// stateOf returns a snapshot of a cluster that has restored some files. A full one has a request's result,
// which a redacted one lacks.
func stateOf(t *testing.T, clusterID string, restored ...[]byte) *fsm.Snapshot {
	t.Helper()
	replica := snapshottest.NewBusyReplica(clusterID)
	replica.Commit(&slimcppb.Command{RequestId: "r", Payload: &slimcppb.Command_AddSegment{AddSegment: &slimcppb.AddSegment{Name: "s"}}})
	for _, file := range restored {
		subject := fmt.Sprintf("source=state force=true %s=%x", fsm.RestoredDigestKey, sha256.Sum256(file))
		replica.Commit(&slimcppb.Command{
			Caller: &slimcppb.Caller{Action: fsm.RestoreAction, Subject: subject}, Payload: &slimcppb.Command_Note{Note: &slimcppb.Note{}},
		})
	}
	return replica.View().Snapshot()
}

func bytesOf(t *testing.T, snapshot *fsm.Snapshot) []byte {
	t.Helper()
	var content bytes.Buffer
	must.Succeed(t, snapshot.Write(&content))
	return content.Bytes()
}

func TestUpdateReplacesOnlyWhatTheSnapshotSupersedes(t *testing.T) {
	own, redacted := bytesOf(t, stateOf(t, "c")), bytesOf(t, stateOf(t, "c").Redacted())
	lost, laterOfLost := bytesOf(t, stateOf(t, "lost")), bytesOf(t, stateOf(t, "lost", own))
	for name, c := range map[string]struct {
		present            []byte
		restored           [][]byte
		byFull, byRedacted bool // whether such a snapshot replaces the file
	}{
		"an empty file":                       {nil, nil, true, true},
		"a key":                               {[]byte("c2VjcmV0\n"), nil, false, false},
		"a snapshot without its header":       {own[:12], nil, false, false},
		"its own snapshot":                    {own, nil, true, false},
		"its own snapshot, cut off":           {own[:len(own)-1], nil, true, false},
		"its own redacted snapshot":           {redacted, nil, true, true},
		"another cluster's snapshot":          {lost, nil, false, false},
		"the restored snapshot":               {lost, [][]byte{own, lost}, true, false},
		"a later one than was restored":       {laterOfLost, [][]byte{lost}, false, false},
		"a snapshot whose restore was undone": {lost, [][]byte{lost, own}, false, false},
	} {
		next := stateOf(t, "c", c.restored...)
		check := func(update func(string, func(io.Writer) error) (fsm.SnapshotInfo, error), next *fsm.Snapshot, replaces bool) {
			folder := t.TempDir()
			path := filepath.Join(folder, "state")
			must.Succeed(t, os.WriteFile(path, c.present, 0o600))
			want, wantErr := c.present, snapshotfile.ErrWouldBeLost
			if replaces {
				want, wantErr = bytesOf(t, next), nil
			}
			if _, err := update(path, next.Write); !errors.Is(err, wantErr) {
				t.Errorf("%s: the error is %v, want %v", name, err, wantErr)
			}
			if !bytes.Equal(must.Value(os.ReadFile(path)), want) || len(must.Value(os.ReadDir(folder))) != 1 {
				t.Errorf("%s: the folder has other content than it should, if the file is replaced: %v", name, replaces)
			}
		}
		check(snapshotfile.Update, next, c.byFull)
		check(snapshotfile.UpdateRedacted, next.Redacted(), c.byRedacted)
	}
}
