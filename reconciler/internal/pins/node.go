package pins

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// Session is what a driver has learnt about its node's pins. The zero value is that of a new driver.
type Session struct {
	check check
	// fromSidecar has the sorted hashes of the routes that were pinned when the driver began. It is nil
	// unless the node's sidecar has reported them.
	fromSidecar *slimcppb.RecalledPins
	// olderThanSibling are the routes that were pinned when the sibling's session with siblingEpoch
	// began, and have not been set since.
	olderThanSibling map[mirror.Key]bool
	siblingEpoch     uint64
}

// Node is all that the decisions about one node's pins depend on, as of one view.
type Node struct {
	View      *fsm.View
	ID, Group string
	Mirror    *mirror.Mirror
	Session   *Session

	// AckedIndexAtStart is the log index up to which the node had confirmed its routes when its driver began.
	AckedIndexAtStart uint64
	// NoDeadPeerAtIndex is a log index at which the node is known to have had no dead peer, or 0.
	NoDeadPeerAtIndex uint64
	// HasLostRoutes is true if a route list of the node has lacked routes that it had acknowledged.
	HasLostRoutes bool

	// cachedSiblingEpoch is nil until siblingEpoch has been called.
	cachedSiblingEpoch *uint64
}

// Method is the way in which a step pins the routes of a name. commands.go explains each.
type Method uint8

const (
	// NoPin leaves the routes as they are.
	NoPin Method = iota
	// Pin is for a node without peers. It pins the installed routes and, once they are set, the new ones.
	Pin
	// SetPinned is for a node with peers that has no route to pin. It sets the new routes as pinned.
	SetPinned
	// Repin is for a node with peers. It deletes the installed routes, and sets them as pinned. The name
	// must have no other route meanwhile, so its new routes have to wait.
	Repin
)

// Plan returns how a step pins the routes of a name, and which installed routes lack their pin. wanted
// are the links over which the node should route the name, and deletes the deletions of the step.
func (n *Node) Plan(record *fsm.NameRecord, wanted []*fsm.Link, deletes []mirror.Key) (_ Method, installed []mirror.Key) {
	if !n.wantsPins(record) || n.MustPostpone() {
		return NoPin, nil
	}
	for _, link := range wanted {
		key := mirror.Key{LinkID: link.ID, Name: record.Key}
		if n.LacksPin(link, record) && !slices.Contains(deletes, key) {
			installed = append(installed, key)
		}
	}
	switch {
	case !n.mayHavePeers():
		return Pin, installed
	case len(installed) == 0:
		return SetPinned, nil
	}
	return Repin, installed
}

// LacksPin reports whether an installed route has yet to be pinned.
func (n *Node) LacksPin(link *fsm.Link, record *fsm.NameRecord) bool {
	if len(record.Announcers) < 2 { // Nearly every name has one announcer, and needs no pin.
		return false
	}
	route, installed := n.Mirror.RoutesOver(link.ID)[record.Key]
	canBePinned := installed && !route.IsPinned() && !route.IsUndeletable()
	if !canBePinned || link.Status != fsm.LinkApplied || !n.wantsPins(record) || n.MustPostpone() {
		return false
	}
	// A route that an earlier driver has set needs a pin only if its name has changed since the node
	// last confirmed its routes. The confirmed routes are pinned already, so an election costs no
	// command.
	return !route.IsPreexisting() || record.Revision > n.AckedIndexAtStart
}

// NeedsOtherText reports whether an installed route has yet to be pinned, or must become plain again.
func (n *Node) NeedsOtherText(link *fsm.Link, record *fsm.NameRecord) bool {
	return n.LacksPin(link, record) || n.needsRenewal(link.ID, record)
}

// MustPostpone reports whether the node gets plain routes for now, in place of pinned ones.
//
// When a link is lost, a node reports its routes only under their listed names, which lack the pin's
// suffix. So it believes its pinned routes to be set over the link's next connection, and skips them in
// every full state, as its route list then shows. Only a delta sets such a route, and beside a dead peer
// that takes 5 s or more for each. One full state sets all of them as plain routes.
func (n *Node) MustPostpone() bool {
	return n.HasLostRoutes && push.SiblingMayBeDead(n.View, n.ID, n.NoDeadPeerAtIndex)
}

// wantsPins reports whether the node's routes of a name should be pinned.
//
// A node with peers pins only the names of its own applications. When a link ends, it withdraws no pinned
// route from its peers. For its own names that costs nothing, since it would not withdraw a plain route of
// these either. For any other name it would.
func (n *Node) wantsPins(record *fsm.NameRecord) bool {
	if len(record.Announcers) < 2 || n.Session.check.pinningStopped {
		return false
	}
	return n.announces(record) || len(n.View.Paths(n.View.ClassOf(record)).Hops(n.Group)) > 1 && !n.mayHavePeers()
}

func (n *Node) announces(record *fsm.NameRecord) bool {
	return slices.ContainsFunc(record.Announcers, func(a fsm.Announcer) bool { return a.NodeID == n.ID })
}

// mayHavePeers reports whether the node has a sibling, or may still be connected to a former one.
func (n *Node) mayHavePeers() bool {
	group, known := n.View.Group(n.Group)
	return !known || group.Present > 1 || push.SiblingMayBeDead(n.View, n.ID, n.NoDeadPeerAtIndex)
}
