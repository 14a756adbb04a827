package cluster_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// atOnce is far below any timeout of testTimings.
const atOnce = 15 * time.Millisecond

var clusterSizes = [][]string{{"a", "b", "c"}, {"a", "b", "c", "d", "e"}}

// refuse has a replica's port refuse these callers, and no others.
func (n *network) refuse(name string, callers ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refused = map[[2]string]bool{}
	for _, caller := range callers {
		n.refused[[2]string{caller + ":1", name + ":1"}] = true
	}
}

// withThreeAndFive runs a test in a bubble, on a cluster of each size that a leads. Each replica has
// all in its join list. change may be nil.
func withThreeAndFive(t *testing.T, change func(*cluster.Options), test func(*testing.T, *ensemble)) {
	t.Helper()
	for _, names := range clusterSizes {
		t.Run(fmt.Sprintf("%d replicas", len(names)), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newEnsemble(t)
				changes := []func(*cluster.Options){func(o *cluster.Options) {
					for _, name := range names {
						o.Peers.Join = append(o.Peers.Join, name+":1")
					}
				}}
				if change != nil {
					changes = append(changes, change)
				}
				if err := e.start("a", changes...).Init(t.Context()); err != nil {
					t.Fatal(err)
				}
				for _, name := range names[1:] {
					e.start(name, changes...)
					e.join(name, "a")
				}
				e.waitVoters(names...)
				synctest.Sleep(time.Second)
				test(t, e)
			})
		})
	}
}

// failOver kills the leader. It returns how long it took until each survivor had a change answered,
// and how many terms.
func (e *ensemble) failOver() (took time.Duration, terms uint64) {
	e.tb.Helper()
	leader := e.leader()
	before := e.replicas[leader].Raft().CurrentTerm()
	killed := time.Now()
	awaitShutdown := e.beginKill(leader)
	defer awaitShutdown()
	for _, replica := range e.replicas {
		propose(e.tb, replica, register(int(before)))
	}
	return time.Since(killed), e.replicas[e.leader()].Raft().CurrentTerm() - before
}

func (e *ensemble) earlyElections() (begun float64) {
	for _, replica := range e.replicas {
		begun += scrape.Collect(e.tb, replica.Collectors()...).Series["slimcp_cluster_early_elections_total"]
	}
	return begun
}

func TestAKilledLeaderIsReplacedAtOnce(t *testing.T) {
	withThreeAndFive(t, nil, func(t *testing.T, e *ensemble) {
		names := append(e.followers(), "a")
		for range 4 { // Later rounds meet connections to processes that have restarted.
			killed := e.leader()
			if took, terms := e.failOver(); took > atOnce || terms != 1 {
				t.Fatalf("%s was replaced after %s and %d terms", killed, took, terms)
			}
			e.start(killed)
			e.waitVoters(names...)
			synctest.Sleep(time.Second)
		}
	})
}

// This runs over TCP, since the two ends of TLS block each other on a pipe when one closes. In real
// time a busy machine can let the timeouts win, so each size gets several clusters. If TLS broke early
// elections, none of them would have one.
func TestAKilledLeaderIsReplacedEarlyWithTLS(t *testing.T) {
	t.Parallel()
	const attempts = 5
	for _, names := range clusterSizes {
		t.Run(fmt.Sprintf("%d replicas", len(names)), func(t *testing.T) {
			t.Parallel()
			for range attempts {
				e, a := newEnsemble(t), authority.New(t)
				for _, name := range names {
					e.start(name, steady, withCertificate(t, a, name, cluster.IdentityRequire, name, name+".slim.test"))
				}
				e.unite(names...)
				e.waitVoters(names...)
				_, terms := e.failOver()
				if terms == 1 && e.earlyElections() == 1 {
					return
				}
				t.Logf("the leader was replaced after %d terms, with %v early elections", terms, e.earlyElections())
				for name := range e.replicas {
					e.kill(name)
				}
			}
			t.Errorf("none of %d clusters replaced its leader by one early election", attempts)
		})
	}
}

func TestTheLongestLogStandsEarly(t *testing.T) {
	withThreeAndFive(t, nil, func(t *testing.T, e *ensemble) {
		e.network.refuse("b", "a")
		e.network.reset("b")
		propose(t, e.replicas["a"], register(100))
		synctest.Sleep(100 * time.Millisecond)
		if took, terms := e.failOver(); took > 5*atOnce || terms != 1 || e.leader() != "c" {
			t.Errorf("%s leads after %s and %d terms", e.leader(), took, terms)
		}
		if !hasNode(read(t, e.replicas["b"]), 100) {
			t.Error("an answered change is lost")
		}
	})
}

func TestAReplicaThatShutsDownDoesNotStandEarly(t *testing.T) {
	withThreeAndFive(t, nil, func(t *testing.T, e *ensemble) {
		e.replicas["b"].SetDraining()
		if took, terms := e.failOver(); took > atOnce || terms != 1 || e.leader() != "c" {
			t.Errorf("%s leads after %s and %d terms", e.leader(), took, terms)
		}
	})
}

func TestALivingLeaderKeepsItsTerm(t *testing.T) {
	suite.Long(t)
	const moment = 300 * time.Millisecond
	withThreeAndFive(t, nil, func(t *testing.T, e *ensemble) {
		followers := e.followers()
		refusing := func(callers ...string) func() {
			return func() {
				e.network.refuse("a", callers...)
				e.network.reset("a")
				synctest.Sleep(moment)
				e.network.refuse("a")
			}
		}
		faults := []struct {
			name   string
			inject func()
		}{
			{"a reset of its connections", refusing()},
			{"refusing one follower", refusing("b")},
			{"refusing all followers but the last", refusing(followers[:len(followers)-1]...)},
			{"refusing all followers but the first", refusing(followers[1:]...)},
			{"a cut of one follower", func() {
				e.network.separate("a", []string{"b"}, true)
				synctest.Sleep(3 * time.Second)
				e.network.separate("a", []string{"b"}, false)
			}},
			{"refusing all followers but one, which has long been without a leader", func() {
				e.network.set(map[[2]string]bool{{"a", "c"}: true})
				synctest.Sleep(3 * time.Second)
				refusing(slices.DeleteFunc(slices.Clone(followers), func(name string) bool { return name == "c" })...)()
				e.network.set(nil)
			}},
			{"a pause", func() {
				defer e.network.freeze("a")()
				synctest.Sleep(moment)
			}},
		}
		_, term := e.replicas["a"].Leadership()
		for _, fault := range faults {
			fault.inject()
			synctest.Sleep(3 * time.Second)
			for name, replica := range e.replicas {
				if now := replica.Raft().CurrentTerm(); now != term {
					t.Fatalf("after %s, %s is in term %d instead of %d", fault.name, name, now, term)
				}
			}
		}
		// Those who agreed during the false alarms are free again.
		if took, terms := e.failOver(); took > atOnce || terms != 1 {
			t.Errorf("the leader was then replaced after %s and %d terms", took, terms)
		}
	})
}

func TestTheTimeoutsApplyUnlessAllVotersAgree(t *testing.T) {
	wantTimeouts := func(t *testing.T, e *ensemble) {
		t.Helper()
		if took, _ := e.failOver(); took < testTimings.Heartbeat/2 || e.earlyElections() != 0 {
			t.Errorf("the leader was replaced after %s, with %v early elections", took, e.earlyElections())
		}
	}
	t.Run("a voter is down", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			e := newEnsemble(t)
			e.form("a", "b", "c", "d", "e")
			e.kill("e")
			wantTimeouts(t, e)
		})
	})
	t.Run("a voter is fenced", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			e := newEnsemble(t)
			e.fencing = true
			e.form("a", "b", "c", "d", "e")
			synctest.Sleep(time.Second)
			e.replicas["e"].Fence("a test")
			e.kill(e.leader())
			if successor := e.leader(); e.earlyElections() != 0 {
				t.Errorf("%s was elected early", successor)
			}
		})
	})
}
