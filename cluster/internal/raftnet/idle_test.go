package raftnet

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

const testLease = 400 * time.Millisecond

// leaderOfOne sends requests to one follower, and counts those that leave the transport.
type leaderOfOne struct {
	*Followers
	sent    int
	failure error
}

func withLeaderOfOne(t *testing.T, test func(*testing.T, *leaderOfOne)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &leaderOfOne{Followers: NewFollowers(testLease, testLease)}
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
	err := l.appendEntries("b", request, response, func() bool { return true }, func() error {
		l.sent++
		response.Success = l.failure == nil
		return l.failure
	})
	if time.Since(began) != wait || (l.sent > before) != isSent || response.Success != (err == nil) {
		t.Errorf("waited %v and sent %d with the answer %v, %v; want %v and %t", time.Since(began), l.sent-before, response, err, wait, isSent)
	}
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
