package cluster_test

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// returnEmpty starts a replica again with an empty disk, and has it join by itself.
func (e *ensemble) returnEmpty(name string, change ...func(*cluster.Options)) (oldID string) {
	oldID = e.replicas[name].ReplicaID()
	e.kill(name)
	delete(e.dirs, name)
	e.start(name, append(change, func(o *cluster.Options) { o.Peers.Join = []string{"a:1", "b:1", "c:1"} })...)
	return oldID
}

func TestEachDiskIsLostInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		for i, name := range []string{"c", "a", "b", "a"} {
			propose(t, e.replicas[name], register(i))
			old := e.returnEmpty(name)
			eventually(t, "the successor votes, and never beside the member that it replaces", func() bool {
				members := e.replicas[name].Members()
				votes := slices.Contains(members, cluster.Member{ReplicaID: e.replicas[name].ReplicaID(), Address: name + ":1", Voter: true})
				if votes && len(members) != 3 {
					t.Fatalf("members: %v", members)
				}
				return votes
			})
			e.waitVoters("a", "b", "c")
			// The leader allows the name at its next look, which may come after the vote.
			eventually(t, "the old id is barred and the name is allowed", func() bool {
				view := e.replicas[name].View()
				return view.ReplicaRemoved(old) && !view.NameDenied(name)
			})
			if nodes := len(slices.Collect(e.replicas[name].View().Nodes())); nodes != i+1 {
				t.Errorf("%s has %d nodes, want %d", name, nodes, i+1)
			}
		}
	})
}

func TestNoReplacementWithoutDeadServerCleanup(t *testing.T) {
	suite.Long(t)
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		off := func(o *cluster.Options) { o.Peers.Autopilot.DeadServerCleanup = false }
		for _, name := range []string{"a", "b", "c"} {
			e.start(name, off)
		}
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		e.returnEmpty("c", off)
		synctest.Sleep(time.Minute)
		e.waitVotersOf([]string{"a", "b", "c"}, "a", "b", "c", "c")
	})
}

// Neither the name alone nor the address alone makes a successor.
func TestOnlyNameAndAddressTogetherReplaceAMember(t *testing.T) {
	suite.Long(t)
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		old := e.returnEmpty("c", func(o *cluster.Options) { o.Name = "other" })
		e.start("d", func(o *cluster.Options) { o.Name, o.Peers.Join = "c", []string{"a:1"} })
		synctest.Sleep(time.Minute)
		if members := e.replicas["a"].Members(); len(members) != 5 || e.replicas["a"].View().ReplicaRemoved(old) {
			t.Errorf("members: %v", members)
		}
	})
}

// The leader and the other voters may not mean the same host by an address, as while a name server's answer is cached.
func TestAMemberIsReplacedOnlyWhenNobodyReachesItAndItsSuccessorAnswers(t *testing.T) {
	suite.Long(t)
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		var host atomic.Value // It is where the leader's new connections to c:1 go.
		host.Store("c:1")
		a := e.start("a", steady, func(o *cluster.Options) {
			dial := o.Peers.Dial
			o.Peers.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				if address == "c:1" {
					address, _ = host.Load().(string)
				}
				return dial(ctx, network, address)
			}
		})
		e.start("b", steady)
		old := e.start("c", steady).ReplicaID()
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		e.transfer("a")
		stays := func(when string) {
			t.Helper()
			if synctest.Sleep(30 * time.Second); len(a.Members()) != 4 || a.View().ReplicaRemoved(old) {
				t.Fatalf("%s: the members are %v", when, a.Members())
			}
		}
		host.Store("new:1")
		e.network.separate("a", []string{"c"}, true)
		e.start("new", steady, func(o *cluster.Options) { o.Name, o.Peers.Advertise, o.Peers.Join = "c", "c:1", []string{"a:1"} })
		stays("while b reaches the member")
		host.Store("nowhere:1")
		e.kill("c")
		stays("while the successor does not answer at the address")
		host.Store("new:1")
		eventually(t, "the member is replaced", func() bool { return a.View().ReplicaRemoved(old) })
	})
}

func TestNoReplacementWithoutAHealthyQuorum(t *testing.T) {
	suite.Long(t)
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		e.replicas["b"].Distrust("its state differs")
		old := e.returnEmpty("c")
		synctest.Sleep(30 * time.Second)
		if a := e.replicas["a"]; len(a.Members()) != 4 || a.View().ReplicaRemoved(old) {
			t.Errorf("members: %v", a.Members())
		}
	})
}

func TestNamesakeAtAnotherAddressDoesNotAllowARemovedName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		a := e.start("a")
		for _, address := range []string{"b", "c"} {
			e.start(address, func(o *cluster.Options) { o.Name = "twin" })
		}
		e.unite("a", "b", "c")
		e.waitVotersOf([]string{"a", "b", "c"}, "a", "twin", "twin")
		synctest.Sleep(5 * time.Second) // Each records its address.
		if err := a.Remove(t.Context(), e.replicas["c"].ReplicaID()); err != nil {
			t.Fatal(err)
		}
		if synctest.Sleep(15 * time.Second); !a.View().NameDenied("twin") {
			t.Error("the name is allowed, and no operator has said so")
		}
	})
}

func TestMemberConnRefusesANameOfTwoMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.start("a")
		for _, address := range []string{"b", "c"} {
			e.start(address, func(o *cluster.Options) { o.Name = "twin" })
		}
		e.unite("a", "b", "c")
		e.waitVotersOf([]string{"a", "b", "c"}, "a", "twin", "twin")
		for name, replica := range e.replicas {
			if _, err := replica.MemberConn("twin"); !errors.Is(err, cluster.ErrMembership) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func TestAMemberDoesNotStartWithoutItsClusterSection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		term := e.replicas["a"].Raft().CurrentTerm()
		e.kill("c")
		if _, err := open(t, cluster.Options{Name: "c", DataDir: e.dirs["c"]}); !errors.Is(err, cluster.ErrDataDir) || !strings.Contains(err.Error(), "no cluster section") {
			t.Fatal(err)
		}
		e.start("c")
		e.waitVoters("a", "b", "c")
		if now := e.replicas["a"].Raft().CurrentTerm(); now != term {
			t.Errorf("the term went from %d to %d", term, now)
		}
	})
}

func TestAFencedOnlyMemberDoesNotElectItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.fencing = true
		e.form("a")
		term := e.replicas["a"].Raft().CurrentTerm()
		e.kill("a")
		if err := os.WriteFile(filepath.Join(e.dirs["a"], "fenced"), []byte("a test"), 0o600); err != nil {
			t.Fatal(err)
		}
		a := e.start("a")
		synctest.Sleep(time.Minute)
		if a.Raft().CurrentTerm() != term || a.Err() != nil || a.Fenced() != "a test" {
			t.Errorf("term %d after %d; error %v; fenced for %q", a.Raft().CurrentTerm(), term, a.Err(), a.Fenced())
		}
	})
}

func TestADistrustedStateIsRestoredOnlyByForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		e.replicas["c"].Distrust("its state differs")
		var file strings.Builder
		saved := func() io.Reader { return strings.NewReader(file.String()) }
		if info, err := e.replicas["c"].SaveStaleSnapshot(&file); err != nil || !strings.Contains(info.Distrusted, "its state differs") {
			t.Fatalf("%+v, %v", info, err)
		}
		if _, err := e.replicas["a"].RestoreSnapshot(t.Context(), saved(), false, keepNothing); !errors.Is(err, fsm.ErrSnapshot) || !strings.Contains(err.Error(), "--force") {
			t.Errorf("without force: %v", err)
		}
		synctest.Sleep(time.Second) // The leader begins its work again.
		if info, err := e.replicas["a"].RestoreSnapshot(t.Context(), saved(), true, keepNothing); err != nil || info.Distrusted != "" {
			t.Errorf("with force: %+v, %v", info, err)
		}
	})
}

// A member that hangs makes each look at the members slow, so a look can begin before a removal and end after it.
func TestARemovedMemberIsNotItsOwnSuccessor(t *testing.T) {
	suite.Long(t)
	for delay := time.Duration(0); delay < 2*time.Second; delay += 400 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			e := newEnsemble(t)
			e.form("a", "b", "c", "d", "e")
			e.transfer("a")
			defer e.network.freeze("e")()
			synctest.Sleep(delay)
			if err := e.replicas["a"].Remove(t.Context(), "d"); err != nil {
				t.Fatal(err)
			}
			synctest.Sleep(5 * time.Second)
			if !e.replicas["a"].View().NameDenied("d") {
				t.Errorf("removed after %v: the name is allowed again", delay)
			}
		})
	}
}
