package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
)

func TestTheElectionTimeoutThatIsNeeded(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		own, voter time.Duration
		lostTerms  uint64
		want       time.Duration
	}{
		{10 * ms, 10 * ms, 0, 500 * ms}, {10 * ms, 400 * ms, 0, 820 * ms}, {9000 * ms, 9000 * ms, 0, maxElectionTimeout},
		{0, 0, 1, 500 * ms}, {0, 0, 2, 1000 * ms}, {0, 0, 100, 8000 * ms},
	} {
		if got := neededElectionTimeout(500*ms, c.own, c.voter, c.lostTerms); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

// loneCandidate returns the extender of a candidate that reaches no voter. Its timeouts are one second.
func loneCandidate(t *testing.T) (*electionExtender, *raft.Raft) {
	t.Helper()
	config, store := raft.DefaultConfig(), raft.NewInmemStore()
	config.LocalID, config.Logger, config.PreVoteDisabled = "a", hclog.NewNullLogger(), true
	_, transport := raft.NewInmemTransport("a")
	library, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), transport)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = library.Shutdown().Error() })
	if err := library.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}}}).Error(); err != nil {
		t.Fatal(err)
	}
	for library.State() != raft.Candidate {
		<-time.After(10 * time.Millisecond)
	}
	synctest.Wait()
	extender := &electionExtender{
		leaderWatch: &leaderWatch{}, writeTimes: &raftlog.WriteTimes{}, settings: &raftSettings{library: library},
		timings: Timings{Heartbeat: time.Second, Election: time.Second},
	}
	extender.leaderWatch.lastLeaderTerm.Store(1 << 20) // No term counts as lost.
	return extender, library
}

func TestAnExtendedElectionTimeoutAppliesAtOnceAndExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		extender, library := loneCandidate(t)
		usual := library.ReloadableConfig()
		for range 2 {
			synctest.Wait()
			term := library.CurrentTerm()
			extender.extend(4 * time.Second)
			if <-time.After(7 * time.Second); library.CurrentTerm() != term {
				t.Error("the election was given up")
			}
			if <-time.After(30 * time.Second); library.ReloadableConfig() != usual {
				t.Errorf("the settings stay %+v", library.ReloadableConfig())
			}
		}
	})
}

func TestAReplicaThatMustNotStandKeepsItsElectionTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		extender, library := loneCandidate(t)
		extender.reload(func(config *raft.ReloadableConfig) {
			config.HeartbeatTimeout, config.ElectionTimeout = neverTimeout, neverTimeout
		})
		never := library.ReloadableConfig()
		extender.extend(4 * time.Second)
		if <-time.After(time.Minute); library.ReloadableConfig() != never {
			t.Errorf("the settings are %+v", library.ReloadableConfig())
		}
	})
}

func TestTheSuccessorsOfASlowLeader(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		b, c time.Duration
		want string
	}{{20 * ms, 10 * ms, "cb"}, {10 * ms, 300 * ms, "b"}, {300 * ms, 300 * ms, ""}, {10 * ms, 600 * ms, ""}} {
		voter := func(id string, write time.Duration) MemberStatus {
			return MemberStatus{ReplicaID: id, Voter: true, Leader: id == "a", WriteTime: write}
		}
		got := ""
		for _, member := range fastSuccessors([]MemberStatus{voter("a", 2*time.Second), voter("b", c.b), voter("c", c.c)}, 2*time.Second, 0) {
			got += member.ReplicaID
		}
		if got != c.want {
			t.Errorf("with writes of %s and %s: %q, want %q", c.b, c.c, got, c.want)
		}
	}
}
