package mirror

import (
	"maps"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// A guess is a mirror that a new driver builds before its node has answered (protocol C15). It leaves
// out the names whose routes are uncertain, and lists them in UncertainNames. One of three things turns
// it into the driver's first mirror, and consumes it: MatchLedger, AssumeGuessIsRight, or a route list
// whose checksums match.

// NewGuess returns an empty mirror, to be filled with the routes that a node probably has.
func NewGuess() *Mirror {
	return &Mirror{UncertainNames: map[fsm.NameKey]struct{}{}, links: map[string]*Link{}}
}

// AddGuessedRoute adds to a guess a route that an earlier driver has set.
func (m *Mirror) AddGuessedRoute(key Key, age RouteAge) {
	m.GetOrAddLink(key.LinkID).Routes[key.Name] = Route{}.onFound().onAgeGuessed(age)
}

// GuessForNextSession returns a copy of the mirror, as a guess of the node's routes in its next
// session. The node may or may not have carried out an unanswered command, so the names of its routes
// count as uncertain. The mirror is not changed.
func (m *Mirror) GuessForNextSession() *Mirror {
	guess := NewGuess()
	guess.UnprovenDeletions = maps.Clone(m.UnprovenDeletions)
	for name := range m.UncertainNames {
		guess.UncertainNames[name] = struct{}{}
	}
	for _, route := range m.UnansweredRoutes {
		guess.UncertainNames[route.Name] = struct{}{}
		if m.Route(route).IsInherited() {
			guess.AddUnprovenDeletion(route, fsm.ServiceOf(route.Name.Name())) // The command may have deleted the route.
		}
	}
	for id, link := range m.links {
		routes := make(map[fsm.NameKey]Route, len(link.Routes))
		for name, route := range link.Routes {
			routes[name] = route.onFound() // The node may have withdrawn the name while it had no driver.
		}
		for name := range guess.UncertainNames {
			delete(routes, name)
		}
		guess.links[id] = &Link{Connection: link.Connection, Routes: routes}
	}
	return guess
}

// EncodedUncertainNames returns, in their wire encoding, the names of which the mirror does not know the routes.
func (m *Mirror) EncodedUncertainNames() (names [][]byte) {
	for name := range m.UncertainNames {
		names = append(names, []byte(name.Encoded()))
	}
	return names
}

// AssumeGuessIsRight returns a mirror with the node's listed connections, and over them the routes that
// m has guessed, without verifying these.
func (m *Mirror) AssumeGuessIsRight(connections []*controllerpb.ConnectionEntry, known StateLookups) *Mirror {
	return &Mirror{RoutesAreGuessed: true, UncertainNames: m.UncertainNames, links: m.withGuessedRoutes(readConnections(connections, known))}
}

// withGuessedRoutes gives freshly listed links the routes of the guess. The maps of routes are shared,
// not copied.
func (m *Mirror) withGuessedRoutes(fresh map[string]*Link) map[string]*Link {
	for id, link := range fresh {
		if guessed, ok := m.links[id]; ok {
			link.Routes = guessed.Routes
		}
	}
	return fresh
}

// MatchLedger checks the guessed routes against the ledger of the node's sidecar (protocol H10). If the
// ledger's checksum covers exactly these routes and those that its answer lists one by one, it returns
// the node's links with their routes. Otherwise it returns false, and leaves the guess unchanged.
func (m *Mirror) MatchLedger(connections []*controllerpb.ConnectionEntry, recalled *slimcppb.RecalledRoutes, known StateLookups) (map[string]*Link, bool) {
	if recalled == nil {
		return nil, false
	}
	fresh, sum := m.withGuessedRoutes(readConnections(connections, known)), recalled.GetSum()
	for id, link := range fresh {
		guessed, ok := m.links[id]
		hadRoutes := ok && len(guessed.Routes) > 0
		redialled := hadRoutes && guessed.Number != 0 && guessed.Number != link.Number
		if link.HasTwoConnections || redialled {
			return nil, false
		}
		for name := range link.Routes {
			sum -= brief.Hash(recalled.GetSeed(), name.Encoded(), id)
		}
	}
	itemized := map[Key]Route{}
	for _, entry := range recalled.GetTold() {
		name, ok := decodeName(entry.GetName())
		link, listed := fresh[entry.GetLinkId()]
		if !ok || !listed {
			return nil, false
		}
		key := Key{LinkID: entry.GetLinkId(), Name: known.NameKey(name)}
		route, counted := itemized[key]
		if _, guessed := link.Routes[key.Name]; !counted && !guessed {
			sum -= brief.Hash(recalled.GetSeed(), key.Name.Encoded(), key.LinkID)
		}
		if entry.GetRefused() {
			route = route.onDeletionRefused()
		}
		route = route.onFound()
		if !link.Outgoing {
			route = route.onAgeGuessed(known.RouteAge(key.LinkID, name))
		}
		itemized[key] = route
	}
	if sum != 0 {
		return nil, false
	}
	for key, route := range itemized {
		fresh[key.LinkID].Routes[key.Name] = route
	}
	return fresh, true
}

func decodeName(encoded []byte) (fsm.Name, bool) {
	wire := &dataplanepb.Name{}
	if proto.Unmarshal(encoded, wire) != nil {
		return fsm.Name{}, false
	}
	name, err := fsm.ParseName(wire)
	return name, err == nil
}
