package resync

import (
	"slices"
	"testing"
	"time"
)

func TestTransitionsOfReading(t *testing.T) {
	const (
		nothing, connections, both  = readNothing, readConnections, readBoth
		connectionsFirst, bothFirst = readConnectionsFirst, readBothFirst
	)
	// Each row has a column for each of the states above, in their order.
	for name, test := range map[string]struct {
		move func(*Schedule)
		want [5]readMode
	}{
		"a sweep":             {func(s *Schedule) { s.Request(Sweep) }, [...]readMode{connections, connections, both, connectionsFirst, bothFirst}},
		"a burst":             {func(s *Schedule) { s.Request(AnnouncementBurst) }, [...]readMode{both, both, both, bothFirst, bothFirst}},
		"assume":              {(*Schedule).UnblockCommands, [...]readMode{nothing, connections, both, both, both}},
		"begin":               {func(s *Schedule) { s.BeginRead(false) }, [...]readMode{nothing, nothing, nothing, nothing, nothing}},
		"begin in a takeover": {func(s *Schedule) { s.BeginRead(true) }, [...]readMode{nothing, nothing, both, nothing, bothFirst}},
	} {
		for i, from := range []readMode{nothing, connections, both, connectionsFirst, bothFirst} {
			got := Schedule{wantedRead: from}
			if test.move(&got); got.wantedRead != test.want[i] {
				t.Errorf("%s leads from state %d to %d, want %d", name, from, got.wantedRead, test.want[i])
			}
		}
	}
}

func TestWhatEachReadingAsksFor(t *testing.T) {
	for why, want := range map[Reason]struct{ commandsWait, connectionsOnly bool }{
		Sweep: {false, true}, AnnouncementBurst: {false, false}, ConnectionsOnlyStart: {true, true}, NewSession: {true, false},
	} {
		var s Schedule
		s.Request(why)
		s.Request(why)
		blocks := s.BlocksCommands()
		if only, served := s.BeginRead(false); blocks != want.commandsWait || only != want.connectionsOnly || !slices.Equal(served, []Reason{why}) {
			t.Errorf("%v is not %+v, or is counted as %v", why, want, served)
		}
		s.Request(why)
		if only, _ := s.BeginRead(true); !only {
			t.Errorf("%v asks for the routes ahead of a takeover", why)
		}
	}
}

func TestEachReasonKeepsItsEarliestDeadline(t *testing.T) {
	var s Schedule
	second := func(n int64) time.Time { return time.Unix(n, 0) }
	for _, n := range []int64{3, 1, 2} {
		s.RequestAt(LostRoute, second(n))
	}
	s.RequestAt(VerifyGuessedRoutes, second(5))
	s.RequestAt(InheritedRoute, second(9))
	if due, next := s.PopDue(second(1)); !slices.Equal(due, []Reason{LostRoute}) || !next.Equal(second(5)) {
		t.Errorf("%v are due, and the next at %v", due, next)
	}
	if due, next := s.PopDue(second(9)); !slices.Equal(due, []Reason{VerifyGuessedRoutes, InheritedRoute}) || !next.IsZero() || s.IsReadWanted() {
		t.Errorf("%v are due, and the next at %v", due, next)
	}
}

func TestRequestDuringASlowReadWaitsForCommandsUnlessTheyWaitForIt(t *testing.T) {
	var s Schedule
	now := time.Now()
	s.Request(AnnouncementBurst)
	s.EndRead(now.Add(-time.Second), now)
	if !s.IsReadWanted() || s.ReadDelay(now) != slowRead {
		t.Errorf("wanted: %v, after %v", s.IsReadWanted(), s.ReadDelay(now))
	}
	if s.Request(RequestFailed); s.ReadDelay(now) != 0 {
		t.Error("commands and lists wait for each other")
	}
}

func TestEachReasonHasALabelOfItsOwn(t *testing.T) {
	if labels := slices.Compact(slices.Sorted(slices.Values(Labels()))); len(labels) != int(reasonCount) || labels[0] == "" {
		t.Errorf("the labels are %q", labels)
	}
}

func TestAQuickReadLeavesNeitherADelayNorItsReasons(t *testing.T) {
	var s Schedule
	now := time.Now()
	s.Request(AnnouncementBurst)
	s.BeginRead(false)
	s.EndRead(now.Add(-slowRead/2), now)
	if s.Request(Sweep); s.ReadDelay(now) != 0 {
		t.Errorf("the next read waits for %v", s.ReadDelay(now))
	}
	if _, why := s.BeginRead(false); !slices.Equal(why, []Reason{Sweep}) {
		t.Errorf("the next read is counted as %v", why)
	}
}
