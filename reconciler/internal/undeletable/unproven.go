package undeletable

import (
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
)

// An earlier leader may have set a route twice. The node then acknowledges its deletion, and keeps it (E5).
// Only the node's route list shows that, and until then the deletion is unproven (protocol C2).

// maxUnprovenDeletions bounds how many deleted routes a driver remembers that no route list has
// shown to be gone. At that bound the list is read.
const maxUnprovenDeletions = 1000

// Urgency says when the route list is read that proves a deletion.
type Urgency uint8

const (
	// Soon is for a short list, if a remaining route would lose messages.
	Soon Urgency = iota
	// Later lets one list prove many deletions.
	Later
	// Spread is for a driver that can remember no more deletions. All sites reach that bound together, so
	// their reads are spread over time.
	Spread
	// IfHarmful puts the list off until CheckUnproven finds that a remaining route would do harm.
	IfHarmful
)

// PlanProof returns when to read the route list that shows whether a route that an earlier leader has set
// is really gone, and whether the mirror should remember the deletion until then. A list is long from
// longList names on.
//
// A short list is always read. So is a long one if the name has moved, since a remaining route then loses
// messages at once. If the name has ended, a long list is put off, because a node takes no command while it
// makes the list.
func PlanProof(view *fsm.View, m *mirror.Mirror, route mirror.Key, longList int) (_ Urgency, remember bool) {
	isShort, hasMoved := view.NameCount() < longList, desired.LookUp(view, route.Name).Record != nil
	isAtBound := len(m.UnprovenDeletions) >= maxUnprovenDeletions
	// Remember the deletion even if a list follows soon, since that list proves nothing if the route is
	// set again before it. Moves in a large fleet are left out: a failover has thousands, and each
	// route that returned would make its next move wait for a list.
	remember = !isAtBound && (isShort || !hasMoved)
	switch {
	case isShort && hasMoved:
		return Soon, remember
	case isShort || hasMoved:
		return Later, remember
	case isAtBound:
		return Spread, remember
	}
	return IfHarmful, remember
}

// CheckUnproven reports whether one of the deleted routes that a node may still have would mislead messages.
// If none would, it returns their names. It skips the services for which isUnchanged returns true.
//
// Say that an agent at site a restarts. Site b has routed the old instance to the hub, and routes the new one
// there too, so a remaining route harms nobody. If an instance starts at b itself, that route would take its sessions.
func CheckUnproven(
	view *fsm.View, nodeID string, m *mirror.Mirror, isUnchanged func(service string) bool,
) (harms bool, harmless []fsm.NameKey) {
	forwarding := view.ForwardingLinks(nodeID)
	for route, service := range m.UnprovenDeletions {
		if _, connected := m.Link(route.LinkID); !connected || isUnchanged(service) {
			continue
		}
		hasReturned := desired.ShouldRouteOver(forwarding, route.LinkID, desired.LookUp(view, route.Name))
		if !hasReturned && Misleads(view, forwarding, route) {
			return true, nil
		}
		harmless = append(harmless, route.Name)
	}
	return false, harmless
}
