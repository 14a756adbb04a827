package pins

import (
	"maps"
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/nodeerror"
)

// check tracks whether the node handles pinned routes as the known SLIM releases do. Pins rely on
// behaviour that SLIM does not promise.
type check struct {
	// lastPinned is the route that was pinned last. The node's next route list has to show it.
	lastPinned                    mirror.Key
	nodeKeepsPins, pinningStopped bool
	// wasPinnedFromStart is true if lastPinned was set as pinned without its plain form before it. Even a
	// correct node then lists it with the pin's suffix, if an older version has made that the service's
	// text. Package siblings reports such a node.
	wasPinnedFromStart bool
}

// Result is what a node has answered about routes that it was to pin.
type Result struct {
	// Routes has at least one route.
	Routes []mirror.Key
	// IsDone is true if the node has carried out every part of the commands.
	IsDone bool
	// isRefused is true if the node has refused a pinned route. It has deleted the plain one all the same.
	isRefused bool
	// isFromStart is true if the node had no plain route when it set the pinned one.
	isFromStart bool
}

// ResultOfPin reads the answer to the second command of PinCommands.
func ResultOfPin(routes []mirror.Key, answer southbound.Answer) Result {
	acks := answer.Ack.GetRoutesStatus()
	hasFailed := func(ack *controllerpb.RouteAck) bool { return !ack.GetSuccess() }
	isWhole := answer.AllRoutesDone || len(acks) == 2*len(routes)
	return Result{
		Routes:    routes,
		IsDone:    isWhole && !slices.ContainsFunc(acks, hasFailed),
		isRefused: !isWhole || slices.ContainsFunc(acks[:min(len(acks), len(routes))], isRefusedSet),
	}
}

// ResultOfSet reads the acknowledgement of a new route that was set as pinned.
func ResultOfSet(route mirror.Key, set *controllerpb.RouteAck) Result {
	return Result{Routes: []mirror.Key{route}, IsDone: set.GetSuccess(), isRefused: isRefusedSet(set), isFromStart: true}
}

// ResultOfRepin reads the acknowledgements of one route in the answers to RepinCommands.
func ResultOfRepin(route mirror.Key, deletion, set *controllerpb.RouteAck) Result {
	result := ResultOfSet(route, set)
	result.IsDone = result.IsDone && deletion.GetSuccess()
	return result
}

// isRefusedSet reports whether the node has refused to set a route for another reason than a missing connection.
func isRefusedSet(ack *controllerpb.RouteAck) bool {
	return !ack.GetSuccess() && nodeerror.KindOf(ack.GetErrorMsg()) != nodeerror.NoConnection
}

// FollowUp is what a driver does after a Result.
type FollowUp uint8

const (
	// Nothing follows a pin at a node that is known to keep its pins.
	Nothing FollowUp = iota
	// ReadListsSoon follows a pin that has failed in part, and each pin until one has been checked.
	ReadListsSoon
	// ReadListsNow follows a refused pin, since the node then lacks the route.
	ReadListsNow
	// GiveUp is ReadListsNow for a node that has never kept a pin. It gets no further ones.
	GiveUp
)

// OnResult records the node's answer about a pin, and returns what follows it.
func (s *Session) OnResult(result Result) FollowUp {
	switch c := &s.check; {
	case result.isRefused && c.nodeKeepsPins:
		return ReadListsNow
	case result.isRefused:
		c.pinningStopped = true
		return GiveUp
	case !result.IsDone:
		return ReadListsSoon
	case !c.nodeKeepsPins:
		c.lastPinned, c.wasPinnedFromStart = result.Routes[0], result.isFromStart
		return ReadListsSoon
	}
	return Nothing
}

// OnRouteList verifies the last pinned route against the node's route list. fresh has the links of that
// list, and m is the mirror from before it. If the node has lost that route, or lists it as a different
// name, it gets no further pins: the route is then returned, once.
//
// For such a node OnRouteList also drops from fresh the routes that are listed only because of their pin,
// so that the plain routes are set again.
func (s *Session) OnRouteList(m *mirror.Mirror, fresh map[string]*mirror.Link, list *southbound.Answer) (lost mirror.Key, hasGivenUp bool) {
	c := &s.check
	if c.nodeKeepsPins || c.lastPinned == (mirror.Key{}) {
		return lost, false
	}
	hasSuffix := namesWithPinSuffix(list.Routes)
	if !c.pinningStopped {
		if name := c.lastPinned.Name; c.wasPinnedFromStart && hasSuffix[name] && !hasUnpinnedEntry(list.Routes, name) {
			// This is inconclusive: only a list with both the plain and the suffixed name would show a
			// fault. The next pin is checked instead.
			c.lastPinned = mirror.Key{}
			return lost, false
		}
		c.nodeKeepsPins, c.pinningStopped = judgePin(c.lastPinned, m, fresh, hasSuffix[c.lastPinned.Name])
		if c.pinningStopped {
			lost, hasGivenUp = c.lastPinned, true
		}
	}
	if c.pinningStopped && list.Digest == nil {
		for id, link := range fresh {
			maps.DeleteFunc(link.Routes, func(name fsm.NameKey, route mirror.Route) bool {
				return hasSuffix[name] && (route.IsPinned() || !m.HasRoute(id, name))
			})
		}
	}
	return lost, hasGivenUp
}

// judgePin reports whether a route list shows that the node has kept a pinned route, or that it has lost
// it for no other reason than the pin. It may show neither.
func judgePin(pinned mirror.Key, m *mirror.Mirror, fresh map[string]*mirror.Link, isListedWithSuffix bool) (isKept, isLost bool) {
	before, _ := m.Link(pinned.LinkID)
	after := fresh[pinned.LinkID]
	if before == nil || after == nil {
		return false, false
	}
	isKept = after.Routes[pinned.Name].IsPinned() && !isListedWithSuffix
	// The mirror has no number (0) for a connection that was dialled but not listed yet.
	isSameConnection := (before.Number == 0 || after.Number == before.Number) && after.Revision == before.Revision
	route := before.Routes[pinned.Name]
	return isKept, !isKept && route.IsPinned() && !route.MayBeForgotten() && isSameConnection
}

// hasUnpinnedEntry reports whether a list has an entry of a name without the pin's suffix.
func hasUnpinnedEntry(entries []*controllerpb.RouteEntry, key fsm.NameKey) bool {
	return slices.ContainsFunc(entries, func(entry *controllerpb.RouteEntry) bool {
		name, err := fsm.ParseName(entry.GetName())
		return err == nil && name == key.Name() && !fsm.IsPinnedName(entry.GetName())
	})
}

func namesWithPinSuffix(entries []*controllerpb.RouteEntry) map[fsm.NameKey]bool {
	hasSuffix := map[fsm.NameKey]bool{}
	for _, entry := range entries {
		if name, err := fsm.ParseName(entry.GetName()); err == nil && fsm.IsPinnedName(entry.GetName()) {
			hasSuffix[name.Key()] = true
		}
	}
	return hasSuffix
}
