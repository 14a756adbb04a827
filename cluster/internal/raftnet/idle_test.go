package raftnet

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/peer"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const testLease = 400 * time.Millisecond

// leaderOfOne sends requests to one follower, and counts those that leave the transport.
type leaderOfOne struct {
	*Followers
	sent      int
	failure   error
	roundTrip time.Duration
	isNeeded  func() bool
}

func withLeaderOfOne(t *testing.T, test func(*testing.T, *leaderOfOne)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &leaderOfOne{Followers: NewFollowers(testLease, testLease), isNeeded: func() bool { return true }}
		l.idle.onStored(9)
		test(t, l)
	})
}

func commitOf(index uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: index, PrevLogTerm: 2, LeaderCommitIndex: index}
}

// expect makes a request, and checks how long it waits and whether it is sent.
func (l *leaderOfOne) expect(t *testing.T, request *raft.AppendEntriesRequest, wait time.Duration, isSent bool) {
	t.Helper()
	before, began, response := l.sent, time.Now(), &raft.AppendEntriesResponse{}
	err := l.appendEntries("b", request, response, l.isNeeded, func() error {
		l.sent++
		<-time.After(l.roundTrip)
		response.Success = l.failure == nil
		return l.failure
	})
	if time.Since(began) != wait || (l.sent > before) != isSent || response.Success != (err == nil) {
		t.Errorf("waited %v and sent %d with the answer %v, %v; want %v and %t", time.Since(began), l.sent-before, response, err, wait, isSent)
	}
}

// answerHeartbeat makes a heartbeat that the follower accepts or refuses. It may run beside expect.
func (l *leaderOfOne) answerHeartbeat(accepts bool) {
	response := &raft.AppendEntriesResponse{Success: accepts}
	_ = l.appendEntries("b", &raft.AppendEntriesRequest{Term: 2}, response, l.isNeeded, func() error { return nil })
}

func TestOnlyARepetitionIsHeldAndOnlyUntilTheFollowerFallsSilent(t *testing.T) {
	withLeaderOfOne(t, func(t *testing.T, l *leaderOfOne) {
		uncommitted, ofLaterTerm := commitOf(9), commitOf(9)
		uncommitted.LeaderCommitIndex, ofLaterTerm.Term = 8, 3
		for _, request := range []*raft.AppendEntriesRequest{commitOf(8), commitOf(8), uncommitted, uncommitted, ofLaterTerm, commitOf(9)} {
			l.expect(t, request, 0, true)
		}
		l.expect(t, commitOf(9), testLease/2, true)
	})
}

func TestAnAnswerIsRepeatedOnceWhenThereAreEntries(t *testing.T) {
	withLeaderOfOne(t, func(t *testing.T, l *leaderOfOne) {
		l.expect(t, commitOf(9), 0, true)
		time.AfterFunc(testLease/4, func() { l.idle.onStored(10) })
		l.expect(t, commitOf(9), testLease/4, false)
		l.expect(t, commitOf(9), 0, true)
		l.expect(t, commitOf(9), 0, true)
	})
}

func TestAFailedHeartbeatEndsTheHold(t *testing.T) {
	withLeaderOfOne(t, func(t *testing.T, l *leaderOfOne) {
		heartbeat := &raft.AppendEntriesRequest{Term: 2}
		l.expect(t, commitOf(9), 0, true)
		l.expect(t, heartbeat, testLease/heartbeatsPerLease, true)
		l.failure = errors.New("connection reset")
		l.expect(t, heartbeat, testLease/heartbeatsPerLease, true)
		l.expect(t, heartbeat, 0, true)
		l.expect(t, commitOf(9), 0, true)
		l.expect(t, heartbeat, 0, true)
		l.expect(t, commitOf(9), maxDownWait, true)
	})
}

// A follower ignores the commit index for some time after a snapshot, and must still get one afterwards.
func TestNoFollowerIsIdleRightAfterASnapshot(t *testing.T) {
	withLeaderOfOne(t, func(t *testing.T, l *leaderOfOne) {
		if err := l.installSnapshot("b", func() bool { return true }, func() error { return nil }); err != nil {
			t.Fatal(err)
		}
		<-time.After(restoreGrace - 1)
		l.expect(t, commitOf(9), 0, true)
		<-time.After(1)
		l.expect(t, commitOf(9), 0, true)
		l.expect(t, commitOf(9), testLease/2, true)
	})
}

func TestAnAnswerAfterTheLeadershipMakesNoFollowerIdle(t *testing.T) {
	withLeaderOfOne(t, func(t *testing.T, l *leaderOfOne) {
		l.idle.onRoleChanged()
		l.expect(t, commitOf(9), 0, true)
		l.expect(t, commitOf(9), 0, true)
	})
}

// The library would take a repeated answer for an acknowledgement of the entries, and commit them.
func TestOnlyTheSameRequestGetsARepeatedAnswer(t *testing.T) {
	withEntries := commitOf(9)
	withEntries.Entries = []*raft.Log{{Index: 10, Term: 2}}
	for _, request := range []*raft.AppendEntriesRequest{withEntries, commitOf(10)} {
		withLeaderOfOne(t, func(t *testing.T, l *leaderOfOne) {
			l.expect(t, commitOf(9), 0, true)
			l.idle.onStored(10)
			l.expect(t, request, 0, true)
		})
	}
}

func TestHeartbeatsKeepARequestHeldButNotForEver(t *testing.T) {
	withLeaderOfOne(t, func(t *testing.T, l *leaderOfOne) {
		l.expect(t, commitOf(9), 0, true)
		var heartbeats sync.WaitGroup
		defer heartbeats.Wait()
		heartbeats.Go(func() {
			for began := time.Now(); time.Since(began) < 2*maxHold; <-time.After(testLease / 10) {
				l.answerHeartbeat(true)
			}
		})
		l.expect(t, commitOf(9), maxHold, true)
	})
}

func TestHeartbeatsWaitForACommonTurnUnlessThereAreEntries(t *testing.T) {
	withLeaderOfOne(t, func(t *testing.T, l *leaderOfOne) {
		const period, late = testLease / heartbeatsPerLease, 30 * time.Millisecond
		heartbeat := &raft.AppendEntriesRequest{Term: 2}
		<-time.After(late)
		l.expect(t, commitOf(9), 0, true)
		l.expect(t, heartbeat, period-late, true)
		time.AfterFunc(late, func() { l.idle.onStored(10) })
		l.expect(t, heartbeat, late, true)
	})
}

func TestTheSilenceOfAFollowerIncludesTheRoundTrip(t *testing.T) {
	withLeaderOfOne(t, func(t *testing.T, l *leaderOfOne) {
		l.roundTrip = testLease / 8
		l.expect(t, commitOf(9), l.roundTrip, true)
		l.expect(t, commitOf(9), testLease/2, true) // It is held for one round trip less, and then takes one.
	})
}

// A follower refuses a heartbeat if it has a later term. Only the answer to the other request makes the
// library step down.
func TestARefusedHeartbeatSendsTheHeldRequestAtOnce(t *testing.T) {
	withLeaderOfOne(t, func(t *testing.T, l *leaderOfOne) {
		l.expect(t, commitOf(9), 0, true)
		go l.answerHeartbeat(false)
		l.expect(t, commitOf(9), testLease/heartbeatsPerLease, true)
	})
}

// The follower may have restarted without a request that failed.
func TestANewConnectionEndsTheHold(t *testing.T) {
	withLeaderOfOne(t, func(t *testing.T, l *leaderOfOne) {
		listener := peer.NewQueue(t.Context(), advertisedAddr("a:1"), 0)
		transport := newMemberTransport(raft.NetworkTransportConfig{Logger: hclog.NewNullLogger()}, Options{
			Listener: listener, Gate: NewGate(GateOptions{}), Followers: l.Followers,
			Dial: func(context.Context, slimcppb.ConnectionKind, string) (net.Conn, error) { return nil, net.ErrClosed },
		})
		defer func() { _ = transport.Close() }()
		l.expect(t, commitOf(9), 0, true)
		_ = transport.NetworkTransport.TimeoutNow("b", "b", &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{})
		l.expect(t, commitOf(9), 0, true)
	})
}

// withLibrary passes a running library to a leaderOfOne. It is the only voter, and b is a member.
func withLibrary(t *testing.T, test func(*testing.T, *leaderOfOne, *raft.Raft)) {
	t.Helper()
	withLeaderOfOne(t, func(t *testing.T, l *leaderOfOne) {
		config, store, snapshots := raft.DefaultConfig(), raft.NewInmemStore(), raft.NewInmemSnapshotStore()
		config.LocalID, config.Logger = "a", hclog.NewNullLogger()
		_, transport := raft.NewInmemTransport("a")
		library, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, snapshots, transport)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = library.Shutdown().Error() }()
		members := []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b", Suffrage: raft.Nonvoter}}
		if err := library.BootstrapCluster(raft.Configuration{Servers: members}).Error(); err != nil {
			t.Fatal(err)
		}
		<-library.LeaderCh()
		synctest.Wait()
		gate, term := NewGate(GateOptions{}), library.CurrentTerm()
		gate.Start(library)
		l.isNeeded = func() bool { return gate.replicatesTo("b", term) }
		l.Observe(library)
		if gate.replicatesTo("b", term-1) {
			t.Error("a request of an earlier term may wait")
		}
		test(t, l, library)
	})
}

func TestAShutdownReturnsAHeldRequest(t *testing.T) {
	withLibrary(t, func(t *testing.T, l *leaderOfOne, library *raft.Raft) {
		l.expect(t, commitOf(9), 0, true)
		time.AfterFunc(testLease/4, func() { library.Shutdown() })
		l.expect(t, commitOf(9), testLease/4, false)
	})
}

// The library's heartbeats go on until its other request has returned.
func TestNoRequestWaitsForAFollowerThatIsNotNeeded(t *testing.T) {
	for name, end := range map[string]func(*raft.Raft){
		"a shutdown": func(library *raft.Raft) { library.Shutdown() },
		"a removal":  func(library *raft.Raft) { library.RemoveServer("b", 0, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			withLibrary(t, func(t *testing.T, l *leaderOfOne, library *raft.Raft) {
				l.failure = errors.New("connection refused")
				time.AfterFunc(time.Second, func() { end(library) })
				for _, wait := range []time.Duration{time.Second, 0} {
					for range downAfter {
						l.expect(t, &raft.AppendEntriesRequest{Term: 2}, 0, true)
					}
					l.expect(t, commitOf(9), wait, true)
				}
			})
		})
	}
}
