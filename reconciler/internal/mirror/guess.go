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

// A guess is a mirror that a new driver makes before it has heard from its node (protocol C15). It has no
// route of an unconfirmed name. It is used up by one of three ways to the driver's first mirror: Recalled,
// Assume, or a list with its digest.

// NewGuess returns a guess without routes.
func NewGuess() *Mirror {
	return &Mirror{Unconfirmed: map[fsm.NameKey]struct{}{}, links: map[string]*Link{}}
}

// HandOn returns the guess for the session that continues this mirror's. The node may or may not have
// carried out the last command about some routes. It changes nothing.
func (m *Mirror) HandOn(unanswered []Key) *Mirror {
	guess := NewGuess()
	guess.Unproven = maps.Clone(m.Unproven)
	for name := range m.Unconfirmed {
		guess.Unconfirmed[name] = struct{}{}
	}
	for _, route := range unanswered {
		guess.Unconfirmed[route.Name] = struct{}{}
	}
	for id, link := range m.links {
		routes := make(map[fsm.NameKey]Route, len(link.Routes))
		for name, route := range link.Routes {
			route.Found = true // The node may have withdrawn the name while no driver heard of it.
			routes[name] = route
		}
		for name := range guess.Unconfirmed {
			delete(routes, name)
		}
		guess.links[id] = &Link{Connection: link.Connection, Routes: routes}
	}
	return guess
}

// UnconfirmedNames returns those, encoded.
func (m *Mirror) UnconfirmedNames() (names [][]byte) {
	for name := range m.Unconfirmed {
		names = append(names, []byte(name.Encoded()))
	}
	return names
}

// Assume returns the mirror of a node that has the listed connections, and the guessed routes over them.
func (m *Mirror) Assume(connections []*controllerpb.ConnectionEntry, known Knowledge) *Mirror {
	return &Mirror{Assumed: true, Unconfirmed: m.Unconfirmed, links: m.over(readConnections(connections, known))}
}

// over gives listed links the routes of the guess, which they then share with it.
func (m *Mirror) over(fresh map[string]*Link) map[string]*Link {
	for id, link := range fresh {
		if guessed, ok := m.links[id]; ok {
			link.Routes = guessed.Routes
		}
	}
	return fresh
}

// Recalled returns the node's links, as Read does, if a sidecar's ledger has exactly the guessed routes and
// those that it tells (protocol H10). Otherwise it is false, and the guess stays as it was.
func (m *Mirror) Recalled(connections []*controllerpb.ConnectionEntry, recalled *slimcppb.RecalledRoutes, known Knowledge) (map[string]*Link, bool) {
	if recalled == nil {
		return nil, false
	}
	fresh, sum := m.over(readConnections(connections, known)), recalled.GetSum()
	for id, link := range fresh {
		guessed, ok := m.links[id]
		hadRoutes := ok && len(guessed.Routes) > 0
		redialled := hadRoutes && guessed.Number != 0 && guessed.Number != link.Number
		if link.Duplicate || redialled {
			return nil, false
		}
		for name := range link.Routes {
			sum -= brief.Hash(recalled.GetSeed(), name.Encoded(), id)
		}
	}
	told := map[Key]Route{}
	for _, entry := range recalled.GetTold() {
		name, ok := decodeName(entry.GetName())
		link, listed := fresh[entry.GetLinkId()]
		if !ok || !listed {
			return nil, false
		}
		key := Key{LinkID: entry.GetLinkId(), Name: known.Key(name)}
		route, counted := told[key]
		if _, guessed := link.Routes[key.Name]; !counted && !guessed {
			sum -= brief.Hash(recalled.GetSeed(), key.Name.Encoded(), key.LinkID)
		}
		told[key] = Route{
			Found: true, Undeletable: route.Undeletable || entry.GetRefused(),
			Doubtful: !link.Outgoing && known.Forgotten(key.LinkID, name),
		}
	}
	if sum != 0 {
		return nil, false
	}
	for key, route := range told {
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
