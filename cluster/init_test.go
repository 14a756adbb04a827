package cluster_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
)

// A rebuilt machine cannot know whether the replicas that it does not reach have a cluster.
func TestStrictInitNeedsEveryAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		strict := func(o *cluster.Options) { o.Peers.Join, o.Peers.StrictInit = []string{"a:1", "b:1", "c:1"}, true }
		a := e.start("a", strict)
		e.start("b", strict)
		if err := a.Init(t.Context()); !errors.Is(err, cluster.ErrMembership) || !strings.Contains(err.Error(), "c:1") {
			t.Fatalf("init while c is down: %v", err)
		}
		e.start("c", strict)
		for range 2 {
			if err := a.Init(t.Context()); err != nil {
				t.Fatal(err)
			}
			e.waitVoters("a", "b", "c")
		}
		e.kill("c")
		if err := a.Init(t.Context()); err != nil {
			t.Errorf("init on a member: %v", err)
		}
	})
}

// The replica that forms the cluster has no cluster id to tell until it has won its election.
func TestInitWhileAnotherReplicaFormsTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		for _, name := range []string{"c", "b", "a"} {
			e.start(name, func(o *cluster.Options) { o.Peers.Join, o.Peers.BootstrapExpect = []string{"a:1", "b:1", "c:1"}, 3 })
		}
		for end := time.Now().Add(time.Minute); len(e.replicas["a"].Members()) == 0 && time.Now().Before(end); {
			synctest.Sleep(time.Millisecond)
		}
		if err := e.replicas["b"].Init(t.Context()); !errors.Is(err, cluster.ErrMembership) {
			t.Fatalf("init: %v", err)
		}
		e.waitVoters("a", "b", "c")
	})
}

func TestJoinDoesNotAdviseAHealthyMemberToDropItsData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b")
		if err := e.start("x").Init(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := e.replicas["b"].Join(t.Context(), "x:1"); err == nil || !strings.Contains(err.Error(), "keep this replica's data") {
			t.Errorf("join: %v", err)
		}
	})
}
