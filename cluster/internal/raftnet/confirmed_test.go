package raftnet

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// What followers confirm to a leader counts in its term, and only grows there.
func TestConfirmedLogsAreOfATerm(t *testing.T) {
	logs := &confirmedIndexes{}
	is := func(term, want uint64) {
		t.Helper()
		if got := logs.get("b", term); got != want {
			t.Errorf("in term %d the log reaches to index %d, want %d", term, got, want)
		}
		all := logs.all(term)
		if len(all) > 1 || (len(all) == 1) != (want > 0) || len(all) == 1 && (all[0].GetReplicaId() != "b" || all[0].GetIndex() != want) {
			t.Errorf("all of term %d: %v", term, all)
		}
	}
	is(2, 0)
	logs.record("b", 2, 10)
	logs.record("b", 2, 9) // an answer that comes late
	is(2, 10)
	is(1, 0)
	is(3, 0)
	logs.record("b", 1, 20) // a leader of an earlier term
	is(2, 10)
	is(1, 0)
	logs.record("b", 3, 5) // a later leader may have had it cut something off
	is(3, 5)
	is(2, 0)
}

// A replica is told once in a while that it has lost entries.
func TestWhoHasLostEntriesIsToldNowAndThen(t *testing.T) {
	logs := &confirmedIndexes{}
	if !logs.lossNoticeDue("b") || logs.lossNoticeDue("b") || !logs.lossNoticeDue("c") {
		t.Error("not told once")
	}
	logs.lossNotifiedAt["b"] = time.Now().Add(-lostEntriesNoticeInterval)
	if !logs.lossNoticeDue("b") {
		t.Error("not told again")
	}
}

// gateWith is that of a leader whose state knows how far the log of b reaches.
func gateWith(t *testing.T, confirmed uint64) *Gate {
	t.Helper()
	store := fsm.New()
	for i, command := range []*slimcppb.Command{
		{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "test", ActiveSchema: fsm.SchemaVersion}}},
		{Payload: &slimcppb.Command_LeaderStarted{LeaderStarted: &slimcppb.LeaderStarted{Term: 2, ReplicaId: "a", BootId: "boot"}}, Generation: 1},
		{Payload: &slimcppb.Command_RecordReplica{RecordReplica: &slimcppb.RecordReplica{ReplicaId: "b", BootId: "boot", Boots: 1, Schema: fsm.SchemaVersion}}, Generation: 1},
		{Payload: &slimcppb.Command_Probe{Probe: &slimcppb.Probe{Confirmed: []*slimcppb.ConfirmedIndex{{ReplicaId: "b", Index: confirmed}}}}, Generation: 1, Term: 2, Schema: 2},
	} {
		command.TimeUnixNanos = 1
		if result := store.Apply(uint64(i+1), 2, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})[0]; result.Err != nil {
			t.Fatal(result.Err)
		}
	}
	dir, err := datadir.Open(datadir.Options{Name: "a", OnCorruptionChange: func() {}, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	g := NewGate(GateOptions{Store: store, Dir: dir, Logger: hclog.NewNullLogger(), NotifyLostEntries: func(string, string, uint64) {}})
	g.Start(nil)
	return g
}

// What a log must reach is known by what was confirmed in the term, and by the state.
func TestALogMustReachWhatWasConfirmed(t *testing.T) {
	const known = 3
	g := gateWith(t, known)
	if got := g.requiredIndexInTerm("b", 2); got != known {
		t.Errorf("by the state alone: index %d", got)
	}
	g.confirmed.record("b", 2, 7)
	if got := g.requiredIndexInTerm("b", 2); got != 7 {
		t.Errorf("by what was confirmed since: index %d", got)
	}
	if got := g.requiredIndexInTerm("b", 3); got != known {
		t.Errorf("in the next term: index %d", got)
	}
	if got := g.requiredIndexInTerm("unknown", 2); got != 0 {
		t.Errorf("of a replica that is not known: index %d", got)
	}
}

// Only an answer by which a follower took entries confirms something, and only the leader
// of a later term may have had it lose some.
func TestWhatAnAnswerConfirms(t *testing.T) {
	appended := &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 4, PrevLogTerm: 2, Entries: []*raft.Log{{Index: 5, Term: 2}}, LeaderCommitIndex: 4}
	heartbeat := &raft.AppendEntriesRequest{Term: 2}
	for name, c := range map[string]struct {
		request  *raft.AppendEntriesRequest
		response raft.AppendEntriesResponse
		must     uint64
		err      error
		noted    uint64
	}{
		"taken":                     {appended, raft.AppendEntriesResponse{Term: 2, Success: true, LastLog: 5}, 4, nil, 5},
		"refused":                   {appended, raft.AppendEntriesResponse{Term: 2, LastLog: 5}, 4, nil, 0},
		"a heartbeat":               {heartbeat, raft.AppendEntriesResponse{Term: 2, Success: true, LastLog: 5}, 4, nil, 0},
		"a log that is too short":   {appended, raft.AppendEntriesResponse{Term: 2, LastLog: 3}, 4, errLostEntries, 0},
		"the same, and a heartbeat": {heartbeat, raft.AppendEntriesResponse{Term: 2, Success: true, LastLog: 3}, 4, errLostEntries, 0},
		"in a later term":           {appended, raft.AppendEntriesResponse{Term: 3, LastLog: 3}, 4, nil, 0},
	} {
		g := gateWith(t, 1)
		if err := g.checkFollowerLog("b", c.request, &c.response, c.must); !errors.Is(err, c.err) {
			t.Errorf("%s: %v", name, err)
		}
		if got := g.confirmed.get("b", 2); got != c.noted {
			t.Errorf("%s: noted index %d, want %d", name, got, c.noted)
		}
	}
}

// A replica that is fenced neither answers nor asks.
func TestAFencedReplicaTakesNoPart(t *testing.T) {
	g := gateWith(t, 1)
	if err := g.CheckTakesPart(); err != nil {
		t.Errorf("before: %v", err)
	}
	g.Dir.Fence("a test")
	if err := g.CheckTakesPart(); !errors.Is(err, errFenced) {
		t.Errorf("it asks: %v", err)
	}
	for _, request := range []any{&raft.RequestVoteRequest{}, &raft.RequestPreVoteRequest{}, &raft.AppendEntriesRequest{}, &raft.InstallSnapshotRequest{}, &raft.TimeoutNowRequest{}} {
		if answer, err := g.checkRequest("b", request); answer != nil || !errors.Is(err, errFenced) {
			t.Errorf("%T is answered: %v, %v", request, answer, err)
		}
	}
}
