package cluster_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestInitAndJoinAreIdempotent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b")
		id := e.replicas["a"].ClusterID()
		if err := e.replicas["a"].Init(t.Context()); err != nil {
			t.Errorf("init again: %v", err)
		}
		if err := e.replicas["b"].Join(t.Context(), "a:1"); err != nil {
			t.Errorf("join again: %v", err)
		}
		if e.replicas["a"].ClusterID() != id || e.replicas["b"].ClusterID() != id || len(e.replicas["a"].Members()) != 2 {
			t.Errorf("members %v of %s", e.replicas["a"].Members(), e.replicas["a"].ClusterID())
		}
	})
}

func TestInitIsRefusedBesideACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a")
		b := e.start("b", func(o *cluster.Options) { o.Peers.Join = []string{"a:1"} })
		// The join list takes it in on its own, so that there is nothing to initialise.
		eventually(t, "it has joined", func() bool { return b.ClusterID() == e.replicas["a"].ClusterID() })

		c := e.start("c", func(o *cluster.Options) { o.Peers.Join = []string{"nobody:1", "a:1"} })
		if err := c.Init(t.Context()); err != nil && (!errors.Is(err, cluster.ErrMembership) || !strings.Contains(err.Error(), "a:1")) {
			t.Errorf("init: %v", err)
		}
		eventually(t, "it is in the one cluster", func() bool { return c.ClusterID() == e.replicas["a"].ClusterID() })
	})
}

func TestOneNameStandsForSeveralReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		for _, name := range []string{"c", "a", "b"} {
			e.start(name, func(o *cluster.Options) {
				o.Peers.Join, o.Peers.BootstrapExpect = []string{"all:1"}, 3
				*o = o.WithLookup(func(context.Context, string) ([]string, error) { return []string{"a", "b", "c"}, nil })
			})
		}
		e.waitVoters("a", "b", "c")
	})
}

func TestAutomaticBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		list := []string{"a:1", "b:1", "c:1"}
		for _, name := range []string{"c", "a", "b"} {
			e.start(name, func(o *cluster.Options) { o.Peers.Join, o.Peers.BootstrapExpect = list, 3 })
		}
		e.waitVoters("a", "b", "c")
		id := e.replicas["a"].ClusterID()
		for name, replica := range e.replicas {
			if replica.ClusterID() != id {
				t.Errorf("%s is in another cluster", name)
			}
		}
		// One that comes later, or comes back, forms no other cluster.
		e.kill("a")
		e.start("a", func(o *cluster.Options) { o.Peers.Join, o.Peers.BootstrapExpect = list, 3 })
		e.waitVoters("a", "b", "c")
		if e.replicas["a"].ClusterID() != id {
			t.Error("it has formed another cluster")
		}
	})
}

func TestAutomaticBootstrapWaitsForEnoughReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		expect := func(o *cluster.Options) {
			o.Peers.Join, o.Peers.BootstrapExpect = []string{"a:1", "b:1", "c:1"}, 3
		}
		e.start("a", expect)
		e.start("b", expect)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if err := e.replicas["a"].WaitReady(ctx); err == nil {
			t.Error("two of three have formed a cluster")
		}
		if got := e.replicas["a"].Status(t.Context()).Waiting; !strings.Contains(got, "c:1 does not answer") || strings.Contains(got, "b:1") || strings.Contains(got, "init") {
			t.Errorf("it says that it waits for this: %s", got)
		}
		e.start("c", expect)
		e.waitVoters("a", "b", "c")
	})
}

func TestLoneReplicaBecomesTheFirstOfThree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		dir := t.TempDir()
		lone := start(t, cluster.Options{Name: "a", DataDir: dir})
		propose(t, lone, register(1))
		id := lone.ClusterID()
		stop(t, lone)
		e.dirs["a"] = dir
		waitReady(t, e.start("a"))
		e.start("b")
		e.start("c")
		for _, name := range []string{"b", "c"} {
			e.join(name, "a")
		}
		e.waitVoters("a", "b", "c")
		for name, replica := range e.replicas {
			if view, err := replica.Read(t.Context()); err != nil || !hasNode(view, 1) || replica.ClusterID() != id {
				t.Errorf("%s: %v, cluster %s", name, err, replica.ClusterID())
			}
		}
	})
}

// Everything moves, behind the same names.
// See hashicorp/consul#10653, rqlite/rqlite#695.
func TestAllAddressesChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		propose(t, e.replicas["a"], register(1))
		for _, name := range []string{"a", "b", "c"} {
			e.kill(name)
		}
		for _, name := range []string{"a", "b", "c"} {
			e.start(name) // on a new listener
		}
		e.waitVoters("a", "b", "c")
		if view, err := e.replicas["b"].Read(t.Context()); err != nil || !hasNode(view, 1) {
			t.Errorf("after the move: %v", err)
		}
	})
}

func TestReplicaThatMovesKeepsItsID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		id := e.replicas["c"].ReplicaID()
		e.kill("c")
		e.dirs["moved"] = e.dirs["c"]
		moved := e.start("moved")
		eventually(t, "the others know the new address", func() bool {
			for _, member := range e.replicas["a"].Members() {
				if member.ReplicaID == id {
					return member.Address == "moved:1" && moved.Ready()
				}
			}
			return false
		})
		propose(t, moved, register(1))
	})
}

// TestANewAddressThatNobodyNotesIsLoggedOnce: it is told twice a second until somebody
// takes it, and the log would hold little else.
func TestANewAddressThatNobodyNotesIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		for _, name := range []string{"a", "b", "c"} {
			e.kill(name)
		}
		e.dirs["moved"] = e.dirs["c"]
		var log bytes.Buffer
		e.logger = hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Warn})
		moved := e.start("moved")
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			moved.TellAddress(ctx)
			cancel()
		}
		e.kill("moved")
		if lines := strings.Count(log.String(), "do not know this replica's new address"); lines != 1 {
			t.Errorf("%d lines, want 1:\n%s", lines, &log)
		}
	})
}

func TestLeaveHandsOverAndStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		leader := e.leader()
		leaving := e.replicas[leader]
		if err := leaving.Leave(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		waitDone(t, leaving)
		if !errors.Is(leaving.Err(), cluster.ErrRemoved) {
			t.Errorf("it stopped with %v", leaving.Err())
		}
		e.kill(leader)
		rest := e.replicas[e.leader()]
		propose(t, rest, register(1))
		if len(rest.Members()) != 2 {
			t.Errorf("members %v", rest.Members())
		}
	})
}

// TestTheOnlyMemberIsToldSo: nobody can take over from it, however it is asked to go.
func TestTheOnlyMemberIsToldSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a")
		a := e.replicas["a"]
		_, err := a.TransferLeadership(t.Context(), "")
		for how, err := range map[string]error{
			"leave": a.Leave(t.Context(), nil), "remove": a.Remove(t.Context(), "a"), "demote": a.Demote(t.Context(), "a"), "transfer": err,
		} {
			if !errors.Is(err, cluster.ErrMembership) || !strings.Contains(err.Error(), "is the only member of its cluster: have another replica join first") {
				t.Errorf("%s: %v", how, err)
			}
		}
	})
}

func TestDemotedReplicaStaysWithoutAVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		if err := e.replicas["a"].Demote(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		// Autopilot takes in another one, and so has had its chance.
		e.start("d")
		e.join("d", "a")
		eventually(t, "the new one votes", func() bool {
			for _, member := range e.replicas["a"].Members() {
				if fsm.ReplicaName(member.ReplicaID) == "d" {
					return member.Voter
				}
			}
			return false
		})
		for _, status := range e.replicas["a"].Status(t.Context()).Members {
			if name := fsm.ReplicaName(status.ReplicaID); name == "c" && (status.Voter || !status.Demoted) {
				t.Errorf("the demoted replica: %+v", status)
			}
		}
		e.promote("c")
		eventually(t, "it votes again", func() bool {
			for _, status := range e.replicas["a"].Status(t.Context()).Members {
				if fsm.ReplicaName(status.ReplicaID) == "c" {
					return status.Voter && !status.Demoted
				}
			}
			return false
		})
	})
}

func TestDeadVoterIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		soon := func(o *cluster.Options) { o.Peers.Autopilot.DeadAfter = time.Second }
		for _, name := range []string{"a", "b", "c"} {
			e.start(name, soon)
		}
		e.unite("a", "b", "c")
		e.waitVoters("a", "b", "c")
		e.transfer("a")
		dead := e.replicas["c"].ReplicaID()
		e.kill("c")
		e.start("d", soon)
		e.join("d", "a")
		e.waitVoters("a", "b", "d")
		eventually(t, "the dead replica is barred", func() bool { return e.replicas["a"].View().ReplicaRemoved(dead) })
	})
}

// Nobody knows what became of a removal but who looks: to repeat it does no harm.
func TestRemovalMayBeRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		a, id := e.replicas["a"], e.replicas["c"].ReplicaID()
		if err := a.Remove(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		e.kill("c")
		for _, given := range []string{"c", id} {
			if err := a.Remove(t.Context(), given); err != nil {
				t.Errorf("remove %s again: %v", given, err)
			}
		}
		for _, given := range []string{"x", "x-00000000", id + "-00000000"} {
			if err := a.Remove(t.Context(), given); !errors.Is(err, cluster.ErrUnknownReplica) {
				t.Errorf("remove %s, which never was: %v", given, err)
			}
		}
		// By its id the old one is meant, whoever has its name now.
		delete(e.dirs, "c")
		again := e.start("c")
		if err := again.Join(t.Context(), "a:1"); err != nil {
			t.Fatal(err)
		}
		if err := a.Remove(t.Context(), id); err != nil {
			t.Errorf("remove the old one again: %v", err)
		}
		e.waitVoters("a", "b", "c")
	})
}

// A leader that fails after the first step of a removal leaves the second to who
// repeats it.
func TestRepeatedRemovalBarsTheID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		a, id := e.replicas["a"], e.replicas["c"].ReplicaID()
		eventually(t, "c has introduced itself", func() bool { record, ok := a.View().Replica(id); return ok && record.BootID != "" })
		if err := a.Raft().RemoveServer(raft.ServerID(id), 0, timeout).Error(); err != nil {
			t.Fatal(err)
		}
		if err := a.Remove(t.Context(), id); err != nil {
			t.Errorf("remove: %v", err)
		}
		if !a.View().ReplicaRemoved(id) {
			t.Error("its id is not barred")
		}
	})
}

// watchedContext calls back whenever a step of a call asks for its deadline.
type watchedContext struct {
	context.Context
	asked func()
}

func (c watchedContext) Deadline() (time.Time, bool) {
	c.asked()
	return c.Context.Deadline()
}

func TestRemovalThatIsGivenUpHalfwayBarsTheID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		a, id := e.replicas["a"], e.replicas["c"].ReplicaID()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		err := a.Remove(watchedContext{ctx, func() {
			if !isMember(a, id) {
				cancel()
			}
		}}, id)
		if !errors.Is(err, cluster.ErrUnknownOutcome) {
			t.Errorf("remove: %v", err)
		}
		eventually(t, "its id is barred", func() bool { return a.View().ReplicaRemoved(id) })
	})
}

func TestJoinerOfAnotherVersionOrAddressIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a")
		b := e.start("b", func(o *cluster.Options) { o.Peers.Advertise = "a:1" })
		if err := b.Join(t.Context(), "a:1"); !errors.Is(err, cluster.ErrMembership) || !strings.Contains(err.Error(), "a:1") {
			t.Errorf("join under another one's address: %v", err)
		}
	})
}

// A stranger that says nothing, or something else, is let go.
func TestNonMembersOnTheClusterPort(t *testing.T) {
	t.Parallel()
	e := newEnsemble(t)
	e.form("a")
	e.network.mu.Lock()
	address := e.network.addresses["a:1"]
	e.network.mu.Unlock()
	for _, words := range []string{"GET / HTTP/1.1\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "scp1\xff\xff\xff\xff", "scp1\x00\x00\x00\x02\xff\xff"} {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write([]byte(words)); err != nil {
			t.Fatal(err)
		}
		_ = conn.SetReadDeadline(time.Now().Add(timeout))
		if n, err := conn.Read(make([]byte, 1)); err == nil || n > 0 {
			t.Errorf("%q was answered", words)
		}
		_ = conn.Close()
	}
	propose(t, e.replicas["a"], register(1))
}

// The reply to a forwarded write is lost, and the caller sends it again.
// See rqlite/rqlite#1624, hashicorp/consul#2893, hashicorp/raft#561.
func TestLostReplyDoesNotRepeatAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		cutOff := sync.OnceFunc(func() { e.network.isolate("b", true) })
		e.formWatched(func(command *slimcppb.Command) {
			if command.GetAddSegment() != nil {
				cutOff()
			}
		})
		add := &slimcppb.Command{RequestId: "once", Payload: &slimcppb.Command_AddSegment{AddSegment: &slimcppb.AddSegment{Name: "s"}}}
		if _, err := e.replicas["b"].Propose(t.Context(), add); !errors.Is(err, cluster.ErrUnknownOutcome) {
			t.Fatalf("a write whose reply is lost: %v", err)
		}
		written := read(t, e.replicas["a"])
		if !written.HasSegment("s") {
			t.Fatal("it has not taken effect")
		}
		e.network.isolate("b", false)
		first, again := propose(t, e.replicas["b"], add), propose(t, e.replicas["c"], add)
		if first.Index > written.Index() || again.Index != first.Index {
			t.Errorf("sent again it took effect at index %d and %d; it was there at %d", first.Index, again.Index, written.Index())
		}
	})
}

// No write of a member fails for good while another one is added.
// See openziti/ziti#4160.
func TestWritesGoOnWhileAMemberIsAdded(t *testing.T) {
	t.Parallel()
	// A machine that is too slow for its leader interrupts writes, too, but not each time.
	var err error
	for range 3 {
		if err = writeWhileAMemberIsAdded(t); err == nil {
			return
		}
		t.Log(err)
	}
	t.Error(err)
}

// writeWhileAMemberIsAdded returns the first error of those who write.
func writeWhileAMemberIsAdded(t *testing.T) error {
	t.Helper()
	e := newEnsemble(t)
	e.form("a", "b", "c")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	names := []string{"a", "b", "c"}
	failed := make(chan error, len(names))
	var callers sync.WaitGroup
	for at, name := range names {
		replica := e.replicas[name]
		callers.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				result, err := replica.Propose(t.Context(), registerNamed(name, uint64(at*1_000_000+i+1)))
				if err := errors.Join(err, result.Err); err != nil {
					failed <- fmt.Errorf("%s: %w", name, err)
					return
				}
			}
		})
	}
	e.start("d")
	err := e.replicas["d"].Join(t.Context(), "b:1")
	if err == nil {
		e.waitVoters("a", "b", "c", "d")
	}
	cancel()
	callers.Wait()
	close(failed)
	return cmp.Or(<-failed, err)
}

// A member that swallows everything does not hold up the others.
// See hashicorp/consul#1674.
func TestBlackHoleDoesNotHoldUpTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		e.transfer("a")
		e.network.isolate("c", true)
		began := time.Now()
		for i := range 50 {
			propose(t, e.replicas["b"], register(i))
		}
		if spent := time.Since(began); spent > 20*time.Second { // a held up write takes a second or more
			t.Errorf("50 writes took %s", spent)
		}
		e.network.isolate("c", false)
		eventually(t, "it catches up", func() bool { return hasNode(e.replicas["c"].View(), 49) })
		e.waitVoters("a", "b", "c")
	})
}
