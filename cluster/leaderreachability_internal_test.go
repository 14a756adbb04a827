package cluster

import (
	"bytes"
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/internal/health"
	"github.com/slim-cp/slim-cp/fsm"
)

// A leader is missed that is heard, and could not be called, for 5 s without a break.
func TestMissedLeader(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	type check struct {
		after    time.Duration // the one before
		leader   string
		silent   time.Duration
		callable bool
	}
	ticks := func(count int, l check) []check {
		looks := make([]check, count)
		for i := range looks {
			looks[i] = l
			looks[i].after = probeTick
		}
		return looks
	}
	missing := check{leader: "a"}
	for name, c := range map[string]struct {
		looks  []check
		missed bool
	}{
		"heard, and not called":               {ticks(6, missing), true},
		"for a moment":                        {ticks(5, missing), false},
		"called":                              {ticks(10, check{leader: "a", callable: true}), false},
		"called once in between":              {append(append(ticks(5, missing), ticks(1, check{leader: "a", callable: true})...), ticks(4, missing)...), false},
		"called since":                        {append(ticks(6, missing), ticks(1, check{leader: "a", callable: true})...), false},
		"not heard":                           {ticks(10, check{leader: "a", silent: health.MaxContact}), false},
		"nobody leads":                        {ticks(10, check{}), false},
		"this one leads":                      {ticks(10, check{leader: "own"}), false},
		"two leaders":                         {append(ticks(5, missing), ticks(4, check{leader: "b"})...), false},
		"this process stood still in between": {append(append(ticks(2, missing), check{after: 10 * time.Second, leader: "a"}), ticks(4, missing)...), false},
	} {
		now, missed := start, (*string)(nil)
		watch := newLeaderReachability("own", now)
		for _, l := range c.looks {
			now = now.Add(l.after)
			missed = watch.unreachableLeader(now, l.leader, now.Add(-l.silent), func(string) bool { return l.callable })
		}
		if (missed != nil) != c.missed {
			t.Errorf("%s: missed is %v", name, missed != nil)
		}
	}
}

// A replica misses one leader, and no other.
func TestMissesIsOfOneLeader(t *testing.T) {
	replica, leader := &healthMonitor{}, unreachableLeader{id: "a"}
	if replica.cannotCallLeader("a") {
		t.Error("missed before anything is known")
	}
	replica.unreachableLeader.Store(&leader)
	if !replica.cannotCallLeader("a") || replica.cannotCallLeader("b") {
		t.Errorf("misses a: %v, misses b: %v", replica.cannotCallLeader("a"), replica.cannotCallLeader("b"))
	}
}

// A leader hands over when most voters miss it, and not another one.
func TestMostVotersMissTheLeader(t *testing.T) {
	member := func(voter, misses bool, follows string) MemberStatus {
		status := MemberStatus{CannotCallLeader: misses, LeaderID: follows}
		status.Voter = voter
		return status
	}
	misses, fine := member(true, true, "a"), member(true, false, "a")
	for name, c := range map[string]struct {
		members []MemberStatus
		want    bool
	}{
		"two of three":             {[]MemberStatus{fine, misses, misses}, true},
		"one of three":             {[]MemberStatus{fine, fine, misses}, false},
		"two of four":              {[]MemberStatus{fine, fine, misses, misses}, false},
		"those that do not vote":   {[]MemberStatus{fine, fine, misses, member(false, true, "a"), member(false, true, "a")}, false},
		"two who miss another one": {[]MemberStatus{fine, member(true, true, "b"), member(true, true, "b")}, false},
		"nobody votes":             {nil, false},
	} {
		if got := mostCannotCallLeader(c.members, "a"); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// While a leader that is missed hands over it does not begin to do so again. If that
// failed, it does.
func TestMissedLeaderHandsOverOnceAtATime(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer // hclog writes one line at a time
	replica, err := Open(t.Context(), Options{
		Name: "a", DataDir: t.TempDir(), Peers: &Peers{Listener: listener, Advertise: listener.Addr().String()},
	}, fsm.New(), hclog.New(&hclog.LoggerOptions{Output: &log}))
	if err != nil {
		t.Fatal(err)
	}
	replica.ServePeers()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := replica.Init(ctx); err != nil {
		t.Fatal(err)
	}
	if err := replica.changeLock.lock(ctx); err != nil { // so that a transfer takes a while
		t.Fatal(err)
	}
	p := &autopilot{membership: replica.memberChanges.(*membership), ctx: ctx}
	missing := MemberStatus{Member: Member{ReplicaID: "b", Voter: true}, LeaderID: replica.ReplicaID(), CannotCallLeader: true}
	p.transferIfLeaderUnreachable([]MemberStatus{missing})
	p.transferIfLeaderUnreachable([]MemberStatus{missing})
	replica.changeLock.unlock()
	for busy := true; busy && ctx.Err() == nil; {
		busy = p.transferRunning.Load()
	}
	p.transferIfLeaderUnreachable([]MemberStatus{missing})
	if err := replica.Shutdown(ctx); err != nil { // it waits for what it has begun
		t.Fatal(err)
	}
	if begun := strings.Count(log.String(), "transferring the leadership"); begun != 2 {
		t.Errorf("it began to hand over %d times", begun)
	}
}
