package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func setBackCommand(position uint64) *slimcppb.Command {
	return &slimcppb.Command{Term: testTerm, Payload: &slimcppb.Command_SetClockBack{SetClockBack: &slimcppb.SetClockBack{Position: position}}}
}

func nameLimitCommand(allowed uint64) *slimcppb.Command {
	return &slimcppb.Command{Term: testTerm, Payload: &slimcppb.Command_NameLimit{NameLimit: &slimcppb.NameLimit{Capacity: allowed, Allowed: allowed}}}
}

func manyNames(from, to int) (names []Name) {
	for i := from; i < to; i++ {
		names = append(names, appName(fmt.Sprint("app-", i), 1))
	}
	return names
}

// wasAhead returns a fleet that changed while the leader's clock was ten years ahead.
func wasAhead(t *testing.T, schema uint32) *history {
	h := newHistoryOf(t, schema)
	h.must(mesh())
	today := h.clock
	h.clock = today.AddDate(10, 0, 0)
	a, b := h.register("a", "n1"), h.register("b", "n1")
	h.register("c", "n1")
	h.must(announceCommand(a, 1, announcing(manyNames(0, 2500)...)...))
	h.must(announceCommand(a, 2, withdrawing(manyNames(0, 1)...)...))
	h.must(lostCommand(b))
	h.clock = today
	return h
}

func TestTimesRecoverFromAClockThatWasAhead(t *testing.T) {
	h := wasAhead(t, siblingSchema)
	h.must(setBackCommand(0))
	equal(t, "clock", h.view().Clock(), h.clock)
	if _, err := InspectSnapshot(bytes.NewReader(snapshotBytes(t, h.store))); err != nil {
		t.Errorf("a snapshot half way through the records: %v", err)
	}
	commands := 1
	for position, found := h.view().TimeAhead(); found; position, found = h.view().TimeAhead() {
		h.must(setBackCommand(position))
		commands++
	}
	equal(t, "commands for 2,500 names", commands, 3)
	noTimeAhead(t, h.store.state.copy())
	h.check()
}

// noTimeAhead uses the judge of a schema in which the clock cannot go back: it knows every time of a record.
func noTimeAhead(t *testing.T, state tables) {
	t.Helper()
	state.meta.ActiveSchema = flowSchema
	j := &validator{tables: &state}
	j.validateNodes()
	j.validateLinks()
	j.validateNames()
	if err := j.err(); err != nil && bytes.Contains([]byte(fmt.Sprint(j.problems)), []byte("the state's clock is")) {
		t.Error(j.problems)
	}
}

func TestTheClockGoesBackOnlyFromSchema6(t *testing.T) {
	h := wasAhead(t, flowSchema)
	if err := h.apply(setBackCommand(0))[0].Err; !errors.Is(err, ErrInactiveSchema) || h.view().Clock().Year() != 2036 {
		t.Errorf("%v, and the clock is %v", err, h.view().Clock())
	}
}

func TestASnapshotOfAClockThatWasAheadIsRestored(t *testing.T) {
	for _, schema := range []uint32{flowSchema, siblingSchema} {
		ahead := wasAhead(t, schema)
		file := snapshotBytes(t, ahead.store)
		if info, _ := ahead.rewrite(file, RestoreOptions{Now: ahead.clock}); info.Clock.Year() != 2036 {
			t.Errorf("a restore has set the cluster's clock back to %v", info.Clock)
		}
		fresh := newHistoryOf(t, schema)
		info, rewritten := fresh.rewrite(file, RestoreOptions{Now: fresh.clock})
		equal(t, "clock of a cluster that was never ahead", info.Clock, fresh.clock)
		restored, err := ReadSnapshot(bytes.NewReader(rewritten))
		if err != nil {
			t.Fatal(err)
		}
		noTimeAhead(t, restored.tables)
	}
}

func TestNothingLastsForYearsAfterTheClockWentBack(t *testing.T) {
	h := wasAhead(t, siblingSchema)
	future := timeToProto(h.view().Clock().Add(time.Hour))
	h.store.state.invitations = []*slimcppb.Invitation{{Id: "1", State: invitationOpen, ExpiresUnixNanos: future}}
	h.store.state.secrets.set(&Secret{Group: "a", Old: &slimcppb.GroupSecret{UntilUnixNanos: future}})
	h.store.state.lockouts = Lockouts{{NodeId: "a/n2", UnixNanos: future}}
	h.must(setBackCommand(0))
	secret, _ := h.store.state.secrets.get(&Secret{Group: "a"})
	equal(t, "end of the old secret", timeFromProto(secret.Old.GetUntilUnixNanos()), h.clock.Add(time.Hour))
	equal(t, "invitation", h.view().Invitation("1").GetState(), invitationVoid)
	equal(t, "lockouts", len(h.view().Lockouts(h.clock)), 0)
}

func TestMemoryLimitsNamesAndTakesNoneAway(t *testing.T) {
	h := newHistoryOf(t, siblingSchema)
	a := h.register("a", "n1")
	h.must(nameLimitCommand(5))
	h.must(announceCommand(a, 1, announcing(manyNames(0, 8)...)...))
	equal(t, "names under the limit", h.view().NameCount(), 5)
	h.must(nameLimitCommand(2))
	h.register("b", "n1")
	equal(t, "names under a lower limit", h.view().NameCount(), 5)
	h.must(nameLimitCommand(0))
	h.must(announceCommand(a, 2, announcing(manyNames(0, 8)...)...))
	equal(t, "names without a limit", h.view().NameCount(), 8)
	if err := newHistoryOf(t, flowSchema).apply(nameLimitCommand(5))[0].Err; !errors.Is(err, ErrInactiveSchema) {
		t.Errorf("before schema 6: %v", err)
	}
}

func TestAnUndamagedSnapshotOfANewerSchemaIsKnownAsSuch(t *testing.T) {
	file := crafted(t, newHistory(t).view(), func(s *tables) { s.meta.ActiveSchema = SchemaVersion + 1 })
	if info, err := InspectSnapshot(bytes.NewReader(file)); !errors.Is(err, ErrSchema) || info.Schema != SchemaVersion+1 || info.ClusterID != "test-cluster" {
		t.Errorf("%+v, %v", info, err)
	}
	if info, err := InspectSnapshot(bytes.NewReader(file[:len(file)-3])); !errors.Is(err, ErrSnapshot) || info.Schema != 0 {
		t.Errorf("one that is cut off: %+v, %v", info, err)
	}
}

func TestNamesThatMemoryKeptOutAreReadWhenThereIsCapacity(t *testing.T) {
	h := newHistoryOf(t, siblingSchema)
	h.must(nameLimitCommand(5))
	h.announce(h.register("a", "n1"), manyNames(0, 8)...)
	changes := h.changesOf(func() { h.must(nameLimitCommand(6)) })
	equal(t, "nodes whose lists are read again", fmt.Sprint(changes.Resync), "[a/n1]")
}

func TestReachOfNamesGrowsWithTheGroups(t *testing.T) {
	h := newHistoryOf(t, siblingSchema)
	h.must(mesh())
	h.announce(h.register("a", "n1"), manyNames(0, 100)...)
	alone := h.view().ReachOfNames()
	for _, group := range []string{"b", "c", "d"} {
		h.register(group, "n1")
	}
	equal(t, "further groups that a name reaches", h.view().ReachOfNames()-alone, 3)
}

// The limit of a new cluster was made for no names. Without a limit, the leader makes one for those that there are.
func TestRestoredNamesKeepTheirCapacity(t *testing.T) {
	h := newHistoryOf(t, siblingSchema)
	h.must(nameLimitCommand(5))
	roomy := &slimcppb.NameLimit{Capacity: 5, Allowed: 11, Floor: 11}
	for _, c := range []struct {
		what, cluster string
		saved         *slimcppb.NameLimit
		allowed       uint64
	}{
		{"a lost cluster with a floor", "lost-cluster", roomy, 11},
		{"a lost cluster without a limit", "lost-cluster", nil, 0},
		{"this cluster before its limit", h.view().ClusterID(), nil, 5},
	} {
		file := crafted(t, h.view(), func(s *tables) { s.meta.ClusterID, s.nameLimit = c.cluster, c.saved })
		_, rewritten := h.rewrite(file, RestoreOptions{Now: h.clock, Force: true})
		restored, err := ReadSnapshot(bytes.NewReader(rewritten))
		if err != nil {
			t.Fatal(err)
		}
		if limit := restored.tables.nameLimit; limit.GetAllowed() != c.allowed || limit.GetFloor() != c.saved.GetFloor() {
			t.Errorf("%s: the limit is %v", c.what, limit)
		}
	}
}
