package mirror

import (
	"testing"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

func TestARecallMatchesOnlyTheGuessedRoutesOverTheSameConnection(t *testing.T) {
	const seed = 7
	connections := []*controllerpb.ConnectionEntry{dialled(1, "x", "n1")}
	m := New()
	m.Load(m.ParseLists(connections, []*controllerpb.RouteEntry{{Name: statetest.Name.Wire(), Connections: connections}}, knows("n1")))
	held, other := brief.Hash(seed, statetest.Name.Key().Encoded(), "x"), brief.Hash(seed, "other", "x")
	for name, c := range map[string]struct {
		connection, sum uint64
		want            bool
	}{
		"the same route":     {1, held, true},
		"no route":           {1, 0, false},
		"one more":           {1, held + other, false},
		"another connection": {2, held, false},
	} {
		listed := []*controllerpb.ConnectionEntry{dialled(c.connection, "x", "n1")}
		if _, got := m.GuessForNextSession().MatchLedger(listed, &slimcppb.RecalledRoutes{Seed: seed, Sum: c.sum}, knows("n1")); got != c.want {
			t.Errorf("%s matches: %t", name, got)
		}
	}
}

// The sidecar's ledger may have seen the acknowledgement that the driver has missed.
func TestUnansweredDeletionOfAnInheritedRouteIsUnprovenInTheNextSession(t *testing.T) {
	key := Key{LinkID: "x", Name: statetest.Name.Key()}
	for route, want := range map[Route]bool{{origin: found}: true, {origin: unverified}: true, {}: false} {
		m := New()
		m.GetOrAddLink(key.LinkID).Routes[key.Name] = route
		m.UnansweredRoutes = []Key{key}
		if _, got := m.GuessForNextSession().UnprovenDeletions[key]; got != want {
			t.Errorf("the deletion of the route %+v is unproven: %t", route, got)
		}
	}
}
