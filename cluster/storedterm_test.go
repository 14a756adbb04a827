package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/slim-cp/slim-cp/cluster"
)

// setStored changes a number of Raft's stable store in a directory that is not in use.
func setStored(t *testing.T, dir, key string, value uint64) {
	t.Helper()
	bolt := openBolt(t, dir)
	if err := errors.Join(bolt.SetUint64([]byte(key), value), bolt.Close()); err != nil {
		t.Fatal(err)
	}
}

// usedDir returns the options of a lone replica that has registered node 1 and stopped, and its last term.
func usedDir(t *testing.T) (cluster.Options, uint64) {
	t.Helper()
	options := cluster.Options{DataDir: t.TempDir()}
	replica := start(t, options)
	propose(t, replica, register(1))
	stop(t, replica)
	return options, replica.Raft().CurrentTerm()
}

// wantRefused opens a directory, and demands an error that has a cause and the usual remedy.
func wantRefused(t *testing.T, options cluster.Options, cause string) {
	t.Helper()
	replica, err := open(t, options)
	if err == nil {
		stop(t, replica)
	}
	if text := fmt.Sprint(err); !strings.Contains(text, cause) || cluster.RepairCause(err) == nil {
		t.Errorf("the start ends with %v, want %q as a cause for a repair", err, cause)
	}
}

func TestADamagedTermIsRefusedAndRecovered(t *testing.T) {
	for name, c := range map[string]struct {
		key          string
		flip         uint64
		olderVersion bool
	}{
		"bit 7":                        {key: "CurrentTerm", flip: 1 << 7},
		"bit 32":                       {key: "CurrentTerm", flip: 1 << 32},
		"bit 63":                       {key: "CurrentTerm", flip: 1 << 63},
		"a lower term":                 {key: "CurrentTerm", flip: 2},
		"the vote's term":              {key: "LastVoteTerm", flip: 1 << 3},
		"bit 32 under version 0.8.0":   {key: "CurrentTerm", flip: 1 << 32, olderVersion: true},
		"a lower term, under the same": {key: "CurrentTerm", flip: 2, olderVersion: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				options, term := usedDir(t)
				if c.olderVersion {
					rewriteIdentity(t, options.DataDir, func(map[string]any) {})
				}
				setStored(t, options.DataDir, c.key, term^c.flip)
				for range 2 { // a refused start accepts nothing
					wantRefused(t, options, "its term is")
				}
				if _, err := cluster.Recover(t.Context(), cluster.RecoverOptions{DataDir: options.DataDir, Advertise: "a:1"}); err != nil {
					t.Fatal(err)
				}
				if replica := start(t, options); !hasNode(replica.View(), 1) || replica.Raft().CurrentTerm() != term+1 {
					t.Errorf("recovered in term %d with %v", replica.Raft().CurrentTerm(), nodeIDs(replica.View()))
				}
			})
		})
	}
}

// Version 0.8.0 may raise the term without a bound, here by two elections a second for a year.
func TestATermThatAnOlderVersionHasRaisedIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options, term := usedDir(t)
		rewriteIdentity(t, options.DataDir, func(map[string]any) {})
		setStored(t, options.DataDir, "CurrentTerm", term+2*365*24*3600)
		stop(t, start(t, options))
		start(t, options)
	})
}

// A replica's term jumps when it hears of a much later one.
func TestATermThatRisesWhileTheReplicaRunsIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.kill("c")
		rewriteIdentity(t, e.dirs["c"], func(map[string]any) {})
		setStored(t, e.dirs["c"], "CurrentTerm", 5000)
		e.start("c")
		eventually(t, "a has the term", func() bool { return e.replicas["a"].Raft().CurrentTerm() >= 5000 })
		e.kill("a")
		waitReady(t, e.start("a"))
	})
}

// A bootstrap writes the term, and then the first entry.
func TestInitCanBeRepeatedAfterItsFirstWrite(t *testing.T) {
	t.Run("the process died", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			e := newEnsemble(t)
			e.start("a")
			e.kill("a")
			setStored(t, e.dirs["a"], "CurrentTerm", 1)
			e.form("a")
		})
	})
	t.Run("the disk was full", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			e, disk := newEnsemble(t), &faultyLogs{}
			disk.setFailure(errors.New("no space left on device"))
			a := e.start("a", func(o *cluster.Options) { *o = o.WithLogs(disk.wrap) })
			if err := a.Init(t.Context()); !strings.Contains(fmt.Sprint(err), "no space left") {
				t.Fatalf("init on a full disk: %v", err)
			}
			disk.setFailure(nil)
			e.unite("a")
			propose(t, a, register(1))
		})
	})
}
