package cluster

import (
	"bytes"
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
)

// A leader hands over when most voters miss it, and not another one.
func TestMostVotersMissTheLeader(t *testing.T) {
	member := func(voter, misses bool, follows string) MemberStatus {
		status := MemberStatus{CannotCallLeader: misses, LeaderID: follows,
			Voter: voter}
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
	missing := MemberStatus{ReplicaID: "b", Voter: true, LeaderID: replica.ReplicaID(), CannotCallLeader: true}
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
