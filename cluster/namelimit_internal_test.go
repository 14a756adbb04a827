package cluster

import (
	"fmt"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// fleetWith returns a state with so many names on one node, and a limit unless that is empty.
func fleetWith(t *testing.T, names int, limit *slimcppb.NameLimit) *fsm.View {
	t.Helper()
	store, session := fsm.New(), &slimcppb.SessionName{ReplicaId: "cp-1", BootId: "boot", Counter: 1}
	announce := &slimcppb.Announce{Session: session, Sequence: 1}
	for i := range names {
		announce.Changes = append(announce.Changes, &slimcppb.NameChange{Name: fsm.Name{C0: "org", C1: "ns", C2: fmt.Sprint(i), ID: fsm.NoInstance}.Proto()})
	}
	for i, command := range []*slimcppb.Command{
		{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: fsm.SchemaVersion}}},
		{Payload: &slimcppb.Command_LeaderStarted{LeaderStarted: &slimcppb.LeaderStarted{Term: 2, ReplicaId: "cp-1", BootId: "boot"}}},
		{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{Session: session, Group: "g", Node: "n"}}},
		{Payload: &slimcppb.Command_Announce{Announce: announce}},
		{Term: 2, Payload: &slimcppb.Command_NameLimit{NameLimit: limit}},
	} {
		command.Schema, command.Generation, command.TimeUnixNanos = 1, 1, 1
		if err := store.Apply(uint64(i+1), 2, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})[0].Err; err != nil {
			t.Fatal(err)
		}
	}
	return store.View()
}

func TestAFleetAboveItsFirstLimitKeepsCapacityForItsNames(t *testing.T) {
	const tight, ample = 1 << 20, 1 << 30
	first := computeNameLimit(fleetWith(t, 1000, &slimcppb.NameLimit{}), tight, 1, false)
	if first.GetCapacity() >= 1000 || first.GetAllowed() != 1100 {
		t.Fatalf("the first limit is %v", first)
	}
	for _, names := range []int{10, 1000} {
		if next := computeNameLimit(fleetWith(t, names, first), tight, 1, false); nameLimitDiffersEnough(next, first) {
			t.Errorf("with %d names the limit becomes %v", names, next)
		}
	}
	more := computeNameLimit(fleetWith(t, 1000, first), ample, 1, false)
	if more.GetAllowed() <= 1100 || more.GetAllowed() > more.GetCapacity() {
		t.Errorf("with more room the limit becomes %v", more)
	}
	if next := computeNameLimit(fleetWith(t, 1000, more), tight, 1, false); next.GetAllowed() != 1100 {
		t.Errorf("when that room has gone the limit becomes %v", next)
	}
	if next := computeNameLimit(fleetWith(t, 1000, &slimcppb.NameLimit{Capacity: 2000, Allowed: 1500}), tight, 1, false); next.GetAllowed() != next.GetCapacity() {
		t.Errorf("a fleet that has had a limit gets %v", next)
	}
}

func TestTheLimitOnNamesDoesNotRiseWhileNodesArrive(t *testing.T) {
	view := fleetWith(t, 300, &slimcppb.NameLimit{Capacity: 500, Allowed: 300})
	for arriving, want := range map[bool]uint64{true: 300, false: 450} {
		if limit := computeNameLimit(view, 32<<20, 1, arriving); limit.GetAllowed() != want {
			t.Errorf("arriving: %t: %v, want %d allowed", arriving, limit, want)
		}
	}
}

func TestASmallStepOfTheLimitOnNamesIsWrittenOnlyIfItIsTheLast(t *testing.T) {
	old := &slimcppb.NameLimit{Capacity: 1000, Allowed: 980}
	for allowed, want := range map[uint64]bool{900: true, 980: false, 990: false, 1000: true} {
		if got := nameLimitDiffersEnough(&slimcppb.NameLimit{Capacity: 1000, Allowed: allowed}, old); got != want {
			t.Errorf("from 980 to %d of 1000: %t", allowed, got)
		}
	}
}
