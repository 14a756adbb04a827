package undeletable_test

import (
	"slices"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
	"github.com/slim-cp/slim-cp/reconciler/internal/undeletable"
)

func TestWhenADeletionIsProven(t *testing.T) {
	log, link := statetest.NewLinked(t, nil)
	// The state has one name, so its list is short or long by these thresholds.
	const short, long = 2, 1
	moved, ended := statetest.Name.Key(), endedName(0)
	for what, test := range map[string]struct {
		name            fsm.NameKey
		longList, known int
		urgency         undeletable.Urgency
		remember        bool
	}{
		"a move, and a short list": {moved, short, 0, undeletable.Soon, true},
		"an end, and a short list": {ended, short, 0, undeletable.Later, true},
		"a move, and a long list":  {moved, long, 0, undeletable.Later, false},
		"an end, and a long list":  {ended, long, 999, undeletable.IfHarmful, true},
		"an end, at the bound":     {ended, long, 1000, undeletable.Spread, false},
	} {
		m := mirror.New()
		for i := range test.known {
			m.AddUnprovenDeletion(mirror.Key{LinkID: link.ID, Name: endedName(i + 1)}, "service")
		}
		urgency, remember := undeletable.PlanProof(log.View(), m, mirror.Key{LinkID: link.ID, Name: test.name}, test.longList)
		if urgency != test.urgency || remember != test.remember {
			t.Errorf("%s: urgency %d, remembered %t; want %d, %t", what, urgency, remember, test.urgency, test.remember)
		}
	}
}

func TestADeletedRouteThatIsWantedAgainDoesNoHarm(t *testing.T) {
	log, link := statetest.NewLinked(t, nil)
	m, name := mirror.New(), statetest.Name.Key()
	m.GetOrAddLink(link.ID)
	m.AddUnprovenDeletion(mirror.Key{LinkID: link.ID, Name: name}, "service")
	// b/z announces the name itself, so its route would take the messages of its own application.
	for nodeID, want := range map[string]bool{"a/n1": false, "b/z": true} {
		harms, harmless := undeletable.CheckUnproven(log.View(), nodeID, m, func(string) bool { return false })
		if harms != want || slices.Contains(harmless, name) == want {
			t.Errorf("at %s the route harms: %t, and the harmless names are %v", nodeID, harms, harmless)
		}
	}
}
