package cluster_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
)

func TestDataDirHasOneUser(t *testing.T) {
	options := cluster.Options{DataDir: t.TempDir()}
	first := start(t, options)
	_, err := open(t, options)
	if !errors.Is(err, cluster.ErrDataDir) || !strings.Contains(err.Error(), fmt.Sprintf("%s is in use by another slim-cp (process %d)", options.DataDir, os.Getpid())) {
		t.Fatalf("second user: %v", err)
	}
	propose(t, first, register(1))
	stop(t, first)
	start(t, options)
}

// The state holds secrets: only the replica's own user may read it. A directory that
// an operator made is left as it is, and named.
func TestDataDirectoryIsPrivate(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	snapshots := filepath.Join(dir, "snapshots")
	var log bytes.Buffer
	logger := hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Warn})
	once := func() {
		log.Reset()
		replica, err := cluster.Open(t.Context(), cluster.Options{Name: "cp", DataDir: dir}, fsm.New(), logger)
		if err != nil {
			t.Fatal(err)
		}
		waitReady(t, replica)
		if err := replica.Snapshot(t.Context()); err != nil {
			t.Error(err)
		}
		stop(t, replica)
	}
	for _, made := range []os.FileMode{0, 0o755} {
		if made != 0 {
			for _, path := range []string{dir, snapshots} {
				if err := os.Chmod(path, made); err != nil {
					t.Fatal(err)
				}
			}
		}
		once()
		if named := strings.Contains(log.String(), dir); named != (made != 0) {
			t.Errorf("of a directory of mode %#o the log says:\n%s", made, &log)
		}
		if info, err := os.Stat(snapshots); err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("snapshots: %v, %v", info.Mode(), err)
		}
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o755 {
		t.Errorf("the operator's directory: %v, %v", info.Mode(), err)
	}
}

// snapshotDirs returns the snapshots of a data directory, oldest first.
func snapshotDirs(t *testing.T, dir string) []string {
	t.Helper()
	dirs, err := filepath.Glob(filepath.Join(dir, "snapshots", "*-*-*"))
	if err != nil {
		t.Fatal(err)
	}
	written := func(path string) time.Time {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return info.ModTime()
	}
	slices.SortFunc(dirs, func(a, b string) int { return written(a).Compare(written(b)) })
	return dirs
}

// damage flips a bit in the middle of a snapshot.
func damage(t *testing.T, snapshot string) {
	t.Helper()
	path := filepath.Join(snapshot, "state.bin")
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	content[len(content)/2] ^= 1
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
}

// twoSnapshots leaves a data directory with two snapshots, 30 nodes in all.
func twoSnapshots(t *testing.T, options cluster.Options) []string {
	t.Helper()
	replica := start(t, options)
	for i := range 30 {
		propose(t, replica, register(i))
		if i == 9 || i == 19 {
			if err := replica.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	stop(t, replica)
	return snapshotDirs(t, options.DataDir)
}

func TestDamagedSnapshotFallsBackToOlderOneAndLog(t *testing.T) {
	options := cluster.Options{DataDir: t.TempDir()}
	snapshots := twoSnapshots(t, options)
	damage(t, snapshots[len(snapshots)-1])
	replica := start(t, options)
	if count := replica.View().NodeCount(); count != 30 {
		t.Errorf("%d nodes", count)
	}
}

func TestDamagedSnapshotWithoutLogStopsTheStart(t *testing.T) {
	options := cluster.Options{DataDir: t.TempDir()}.WithTrailingLogs(1)
	snapshots := twoSnapshots(t, options)
	damage(t, snapshots[len(snapshots)-1])
	if _, err := open(t, options); !errors.Is(err, cluster.ErrStoreFailed) || cluster.RepairCause(err) == nil {
		t.Fatalf("start over a hole in the log: %v", err)
	}
	if left := snapshotDirs(t, options.DataDir); len(left) != len(snapshots) {
		t.Errorf("the failed start left %v of %v", left, snapshots)
	}
}

func TestEmptiedDiskIsRefused(t *testing.T) {
	options := cluster.Options{DataDir: t.TempDir()}
	replica := start(t, options)
	stop(t, replica)
	if err := os.Remove(filepath.Join(options.DataDir, "raft.db")); err != nil {
		t.Fatal(err)
	}
	if _, err := open(t, options); !errors.Is(err, cluster.ErrDataDir) || !strings.Contains(err.Error(), replica.ClusterID()) {
		t.Fatalf("start with an emptied disk: %v", err)
	}
}

func TestLogWithoutIdentityIsRefused(t *testing.T) {
	options := cluster.Options{DataDir: t.TempDir()}
	stop(t, start(t, options))
	if err := os.Remove(filepath.Join(options.DataDir, "identity.json")); err != nil {
		t.Fatal(err)
	}
	if _, err := open(t, options); !errors.Is(err, cluster.ErrDataDir) || cluster.RepairCause(err) == nil {
		t.Fatalf("start without identity: %v", err)
	}
}

func TestDamagedIdentityIsRefused(t *testing.T) {
	options := cluster.Options{DataDir: t.TempDir()}
	replica := start(t, options)
	stop(t, replica)
	path := filepath.Join(options.DataDir, "identity.json")
	for name, content := range map[string]string{
		"not JSON":        "{",
		"no replica id":   "{}",
		"another cluster": fmt.Sprintf(`{"replica_id": %q, "cluster_id": "other"}`, replica.ReplicaID()),
		"joining another": fmt.Sprintf(`{"replica_id": %q, "joining_cluster_id": "other"}`, replica.ReplicaID()),
	} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		again, err := open(t, options)
		if err == nil {
			waitDone(t, again)
			err = again.Err()
			stop(t, again)
		}
		isForeign := strings.Contains(name, "another") // That is somebody's mistake, and no cause for a repair.
		if errors.Is(err, cluster.ErrWrongCluster) != isForeign || (cluster.RepairCause(err) == nil) != isForeign {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestConfiguredNameThatIsNotUsedIsLogged(t *testing.T) {
	options := cluster.Options{Name: "old", DataDir: t.TempDir()}
	stop(t, start(t, options))
	for name, want := range map[string]bool{"old": false, "new": true} {
		options.Name = name
		var log bytes.Buffer
		replica, err := cluster.Open(t.Context(), options, fsm.New(), hclog.New(&hclog.LoggerOptions{Output: &log}))
		if err != nil {
			t.Fatal(err)
		}
		id := replica.ReplicaID()
		stop(t, replica)
		if fsm.ReplicaName(id) != "old" {
			t.Errorf("started as %s: the id is %s", name, id)
		}
		if got := strings.Contains(log.String(), "ignoring the configured name"); got != want {
			t.Errorf("started as %s: warned %v, want %v\n%s", name, got, want, log.String())
		}
	}
}

func TestForeignLogIsRefused(t *testing.T) {
	mine := cluster.Options{DataDir: t.TempDir()}
	replica := start(t, mine)
	stop(t, replica)
	identity := filepath.Join(mine.DataDir, "identity.json")
	content, err := json.Marshal(map[string]string{"replica_id": replica.ReplicaID(), "cluster_id": "another"})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(identity, content, 0o600); err != nil {
		t.Fatal(err)
	}
	// Without a snapshot the state is only known when the log was applied.
	replica, err = open(t, mine)
	if err != nil {
		t.Fatal(err)
	}
	waitDone(t, replica)
	if err := replica.Err(); !errors.Is(err, cluster.ErrWrongCluster) {
		t.Errorf("foreign log: %v", err)
	}
	stop(t, replica)
}

func openBolt(t *testing.T, dir string) *raftboltdb.BoltStore {
	t.Helper()
	store, err := raftboltdb.NewBoltStore(filepath.Join(dir, "raft.db"))
	if err != nil {
		t.Fatal(err)
	}
	return store
}

func TestInterruptedBootstrapIsFinished(t *testing.T) {
	options := cluster.Options{DataDir: t.TempDir()}
	first := start(t, options)
	stop(t, first)
	// What a process leaves that dies between the two writes of a bootstrap.
	content, err := json.Marshal(map[string]string{"replica_id": first.ReplicaID()})
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(os.Remove(filepath.Join(options.DataDir, "raft.db")), os.Remove(filepath.Join(options.DataDir, "committed")),
		os.WriteFile(filepath.Join(options.DataDir, "identity.json"), content, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	bolt := openBolt(t, options.DataDir)
	if err := errors.Join(bolt.SetUint64([]byte("CurrentTerm"), 1), bolt.Close()); err != nil {
		t.Fatal(err)
	}
	propose(t, start(t, options), register(1))
}
