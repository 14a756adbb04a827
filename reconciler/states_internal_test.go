package reconciler

import "testing"

func TestTransitionsOfReading(t *testing.T) {
	const (
		nothing, connections, both  = readNothing, readConnections, readBoth
		connectionsFirst, bothFirst = readConnectionsFirst, readBothFirst
	)
	// Each row has a column for each of the states above, in their order.
	for name, test := range map[string]struct {
		move func(*reading)
		want [5]reading
	}{
		"wantConnections":   {(*reading).wantConnections, [...]reading{connections, connections, both, connectionsFirst, bothFirst}},
		"wantBoth":          {(*reading).wantBoth, [...]reading{both, both, both, bothFirst, bothFirst}},
		"assume":            {(*reading).assume, [...]reading{nothing, connections, both, both, both}},
		"ask":               {func(r *reading) { r.ask(false) }, [...]reading{nothing, nothing, nothing, nothing, nothing}},
		"ask in a takeover": {func(r *reading) { r.ask(true) }, [...]reading{nothing, nothing, both, nothing, bothFirst}},
	} {
		for i, from := range []reading{nothing, connections, both, connectionsFirst, bothFirst} {
			got := from
			if test.move(&got); got != test.want[i] {
				t.Errorf("%s leads from state %d to %d, want %d", name, from, got, test.want[i])
			}
		}
	}
}

func TestWhatEachReadingAsksFor(t *testing.T) {
	for state, want := range map[reading]struct{ commandsWait, connectionsOnly bool }{
		readConnections:      {false, true},
		readBoth:             {false, false},
		readConnectionsFirst: {true, true},
		readBothFirst:        {true, false},
	} {
		plain, inheriting := state, state
		if state.first() != want.commandsWait || plain.ask(false) != want.connectionsOnly {
			t.Errorf("state %d is not %+v", state, want)
		}
		if !inheriting.ask(true) {
			t.Errorf("state %d asks for the routes ahead of a takeover", state)
		}
	}
}
