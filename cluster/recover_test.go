package cluster_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestRecoveryFromALostQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		propose(t, e.replicas["a"], register(1))
		eventually(t, "the replica that will recover has the entry", func() bool { return hasNode(e.replicas["b"].View(), 1) })
		clusterID := e.replicas["a"].ClusterID()
		for _, name := range []string{"a", "b", "c"} {
			e.kill(name)
		}
		options := cluster.RecoverOptions{DataDir: e.dirs["b"], Advertise: "b:1", DryRun: true}
		before := contentOf(t, e.dirs["b"])
		found, err := cluster.Recover(t.Context(), options)
		if err != nil {
			t.Fatal(err)
		}
		if !maps.Equal(before, contentOf(t, e.dirs["b"])) {
			t.Error("a dry run has changed the data directory")
		}
		if len(found.Members) != 3 || found.ClusterID != clusterID || found.Backup != "" {
			t.Errorf("a dry run found %+v", found)
		}
		options.DryRun = false
		done, err := cluster.Recover(t.Context(), options)
		if err != nil {
			t.Fatal(err)
		}
		for path, content := range before {
			copied, err := os.ReadFile(strings.Replace(path, e.dirs["b"], done.Backup, 1))
			if content != "a directory" && (err != nil || string(copied) != content) {
				t.Errorf("%s was not copied as it was: %v", path, err)
			}
		}
		b := e.start("b")
		waitReady(t, b)
		if view := b.View(); !hasNode(view, 1) || view.Generation() != 2 || b.ClusterID() != clusterID {
			t.Errorf("nodes %v, generation %d, cluster %s", nodeIDs(view), view.Generation(), b.ClusterID())
		}
		if history := b.View().History(); len(history) != 1 || history[0].Action != "recover cluster" ||
			!strings.Contains(history[0].Subject, "removed=a-") {
			t.Errorf("the history is %v", history)
		}
		propose(t, b, register(2))
		if members := b.Members(); len(members) != 1 {
			t.Errorf("members %v", members)
		}

		// A former member is told that it is none any more, and a new one joins.
		a := e.start("a")
		waitDone(t, a)
		if !errors.Is(a.Err(), cluster.ErrRemoved) {
			t.Errorf("a former member stopped with %v", a.Err())
		}
		e.start("d")
		e.join("d", "b")
		eventually(t, "the new member has the state", func() bool { return hasNode(e.replicas["d"].View(), 2) })

		// The copy is what was there before.
		e.kill("d")
		copied, err := cluster.Recover(t.Context(), cluster.RecoverOptions{DataDir: done.Backup, Advertise: "b:1", DryRun: true})
		if err != nil || len(copied.Members) != 3 {
			t.Errorf("the copy holds %+v, %v", copied, err)
		}
	})
}

// A removed replica must not come back as a second cluster with the id of the one
// that goes on.
func TestRemovedReplicaIsNotRecovered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		c := e.replicas["c"]
		if err := e.replicas["a"].Remove(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		waitDone(t, c)
		e.kill("c")
		before := contentOf(t, e.dirs["c"])
		_, err := cluster.Recover(t.Context(), cluster.RecoverOptions{DataDir: e.dirs["c"], Advertise: "c:1"})
		if !errors.Is(err, cluster.ErrRemoved) || !strings.Contains(err.Error(), "join again") {
			t.Errorf("recovery of a removed replica: %v", err)
		}
		if !maps.Equal(before, contentOf(t, e.dirs["c"])) {
			t.Error("the data directory was changed")
		}
	})
}

// Root runs the recovery, and the replica runs as another user: it must be able to
// read and to remove what the recovery wrote, also after a dry run.
func TestRecoveryLeavesTheOwner(t *testing.T) {
	t.Parallel()
	owner, group := os.Geteuid(), os.Getegid()
	if owner == 0 { // only root may give files to another user
		owner, group = 12345, 12345
	}
	dir := filepath.Join(t.TempDir(), "data")
	replica := start(t, cluster.Options{DataDir: dir})
	stop(t, replica)
	if err := os.Remove(filepath.Join(dir, "lock")); err != nil {
		t.Fatal(err)
	}
	give := func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, owner, group))
	}
	if err := filepath.WalkDir(dir, give); err != nil {
		t.Fatal(err)
	}
	for _, dryRun := range []bool{true, false} {
		done, err := cluster.Recover(t.Context(), cluster.RecoverOptions{DataDir: dir, Advertise: "a:1", DryRun: dryRun})
		if err != nil {
			t.Fatal(err)
		}
		for _, written := range []string{dir, done.Backup} {
			if written == "" {
				continue
			}
			err := filepath.WalkDir(written, func(path string, entry fs.DirEntry, err error) error {
				if err != nil {
					return err
				}
				info, err := entry.Info()
				if err != nil {
					return err
				}
				if stat, ok := info.Sys().(*syscall.Stat_t); !ok || int(stat.Uid) != owner || int(stat.Gid) != group {
					t.Errorf("dry run %t: %s belongs to another user: %+v", dryRun, path, info.Sys())
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

// A directory without an identity gets none by a look at it.
func TestRecoveryDrawsNoIdentity(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	replica := start(t, cluster.Options{DataDir: dir})
	stop(t, replica)
	if err := os.Remove(filepath.Join(dir, "identity.json")); err != nil {
		t.Fatal(err)
	}
	empty := t.TempDir()
	if err := os.WriteFile(filepath.Join(empty, "raft.db"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{dir, empty} {
		before := contentOf(t, dir)
		_, err := cluster.Recover(t.Context(), cluster.RecoverOptions{DataDir: dir, Advertise: "a:1", DryRun: true})
		if !errors.Is(err, cluster.ErrDataDir) {
			t.Errorf("recovery without an identity: %v", err)
		}
		if !maps.Equal(before, contentOf(t, dir)) {
			t.Error("the data directory was changed")
		}
	}
}

// What follows the first entry that cannot be read is cut off, and said before.
func TestRecoveryCutsWhatCannotBeRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		for i := range 10 {
			propose(t, e.replicas["a"], register(i))
		}
		eventually(t, "b has it", func() bool { return hasNode(e.replicas["b"].View(), 9) })
		for _, name := range []string{"a", "b", "c"} {
			e.kill(name)
		}
		path := filepath.Join(e.dirs["b"], "raft.db")
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, bytes.ReplaceAll(content, []byte("n8"), []byte("n6")), 0o600); err != nil {
			t.Fatal(err)
		}
		options := cluster.RecoverOptions{DataDir: e.dirs["b"], Advertise: "b:1", DryRun: true}
		plan, err := cluster.Recover(t.Context(), options)
		if err != nil {
			t.Fatal(err)
		}
		if plan.Cut < 2 || plan.Cut > 10 || !strings.Contains(plan.CutReason, fmt.Sprintf("entry %d ", plan.LastIndex+1)) ||
			strings.Count(plan.CutReason, "damaged") != 1 {
			t.Errorf("the plan is %+v", plan)
		}
		options.DryRun = false
		if _, err := cluster.Recover(t.Context(), options); err != nil {
			t.Fatal(err)
		}
		b := e.start("b")
		waitReady(t, b)
		if view := b.View(); !hasNode(view, 7) || hasNode(view, 8) || hasNode(view, 9) {
			t.Errorf("nodes %v", nodeIDs(view))
		}
		propose(t, b, register(8))
	})
}

// A state that is wrong, or that may become another one, is nothing to go on from.
func TestRecoveryRefusesADistrustedState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b")
		for _, name := range []string{"a", "b"} {
			e.kill(name)
		}
		for _, file := range []string{"distrusted", "restoring.json"} {
			path := filepath.Join(e.dirs["a"], file)
			if err := os.WriteFile(path, []byte(`{}`), 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := cluster.Recover(t.Context(), cluster.RecoverOptions{DataDir: e.dirs["a"], Advertise: "a:1"})
			if !errors.Is(err, cluster.ErrDataDir) || !strings.Contains(err.Error(), file) {
				t.Errorf("with %s: %v", file, err)
			}
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := cluster.Recover(t.Context(), cluster.RecoverOptions{DataDir: e.dirs["a"], Advertise: "a:1"}); err != nil {
			t.Errorf("without: %v", err)
		}
	})
}

func TestARecoveryAllowsTheNamesThatAreNotBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newRepairable(t)
		e.killAll()
		options := cluster.RecoverOptions{DataDir: e.dirs["a"], Advertise: "a:1", Block: []string{"x"}}
		if _, err := cluster.Recover(t.Context(), options); !errors.Is(err, cluster.ErrUnknownReplica) {
			t.Errorf("with a misspelt name: %v", err)
		}
		options.Block = []string{"c"}
		done, err := cluster.Recover(t.Context(), options)
		must.Succeed(t, err)
		if view := read(t, e.start("a")); !slices.Equal(done.MayReturn, []string{"b"}) || view.NameDenied("b") || !view.NameDenied("c") {
			t.Errorf("%v may return; b is denied: %t, and c: %t", done.MayReturn, view.NameDenied("b"), view.NameDenied("c"))
		}
		e.wantNotRepaired(e.startInVain("b"), "no member named b")
	})
}
