package release

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
)

// When a connection ends, its node withdraws each name from its siblings, but not a name that it
// can still reach. Say n1 routes x over link L, and n2 now routes x too. If L ends now, n1 reaches x
// through n2 and stays quiet. So n3 keeps its route to n1, and loses half of x's messages for good.
//
// Therefore a node releases a name, by deleting its route or reporting the link as lost, before another
// node gets it (protocol C16):
//
//  1. No node sets a name that a node of its group has yet to release.
//  2. If that node cannot delete its route, its siblings give the name up until the connection ends.
//  3. The source of a removed link ends the connection only when that can do no harm at either end.
//
// This file has these decisions. They follow from the state and the mirrors, and remember nothing.

const (
	// releaseTimeout bounds the wait for the old routes over a connection that their node has accepted,
	// and so cannot end. Without a keepalive on its server, a node gives a silent connection up after
	// 140 s.
	releaseTimeout = 150 * time.Second
	// KeepaliveTimeout is the time within which a dead connection is noticed: the recommended
	// keepalives end it in 10 s. It bounds most waits for old routes.
	KeepaliveTimeout = 12 * time.Second
	// briefTimeout bounds a wait that should take only a few round trips. It also bounds the wait for
	// old routes in a group of two nodes. There a stale route to the sibling does no harm until a third
	// node joins, or the name's application connects to the node with that route.
	briefTimeout = time.Second
)

// Pending is a set of names whose old routes over one link a node has yet to lose. Until then its
// siblings must not set these names.
type Pending struct {
	fsm.RouteWait
	// names is nil if nothing is known of the node's routes. It then stands for every name.
	names    map[fsm.NameKey]struct{}
	deadline time.Time
}

func (r *Pending) covers(name fsm.NameKey) bool {
	_, listed := r.names[name]
	return listed || r.names == nil
}

// forcesSiblingsToDelete reports whether siblings that already route these names must delete their
// routes until the old connection has ended.
func (r *Pending) forcesSiblingsToDelete() bool {
	return r.Reason == slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION
}

// Plan has the old routes that must go before names may move between the nodes of one group. It is
// immutable. The zero value delays nothing.
type Plan struct {
	pendingReleases []Pending
	// linksToKeep has the ids of the links whose end would leave a stale route in the group.
	linksToKeep map[string]bool
}

// HasPendingReleases reports whether any node of the group still has old routes that its siblings wait for.
func (p Plan) HasPendingReleases() bool { return len(p.pendingReleases) > 0 }

// waitForSiblings returns how long at most a node delays its route of a name, until its siblings have
// lost their old routes of that name.
func (p Plan) waitForSiblings(nodeID string, name fsm.NameKey) (longest Wait) {
	for i := range p.pendingReleases {
		if r := &p.pendingReleases[i]; r.NodeID != nodeID && r.covers(name) {
			longest = longest.OrLonger(Wait{r.RouteWait, time.Until(r.deadline)})
		}
	}
	return longest
}

// mustGiveUpName reports whether a node must do without its route of a name until a sibling's old
// connection has ended. That never applies to a channel, since several gateways rightly route it.
func (p Plan) mustGiveUpName(nodeID string, name desired.Name) bool {
	return name.Record != nil && !desired.InSeveralGroups(name.Record) && slices.ContainsFunc(p.pendingReleases, func(r Pending) bool {
		return r.forcesSiblingsToDelete() && r.NodeID != nodeID && r.covers(name.Key) && time.Now().Before(r.deadline)
	})
}

// NamesToGiveUp returns the names whose routes a node has to delete for now, because a sibling cannot
// delete its own old route. It leaves out those for which canDelete is false.
func (p Plan) NamesToGiveUp(view *fsm.View, nodeID string, canDelete func(fsm.NameKey) bool) (names []desired.Name) {
	for _, r := range p.pendingReleases {
		if !r.forcesSiblingsToDelete() || r.NodeID == nodeID {
			continue
		}
		for key := range r.names {
			if name := desired.LookUp(view, key); canDelete(key) && p.mustGiveUpName(nodeID, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// mustKeepOpen reports whether the source of a removed link has to keep its connection for now, because
// ending it could leave a stale route in this group.
func (p Plan) mustKeepOpen(link *fsm.Link) bool {
	return p.linksToKeep[link.ID] || slices.ContainsFunc(p.pendingReleases, func(r Pending) bool { return r.NodeID == link.DestNode && r.names == nil })
}

// Member is the driver of a connected node, as seen by the code that computes its group's Plan. Its
// methods take the driver's lock.
type Member interface {
	// Pending returns the node's old routes that must go before their names may move within the group.
	// routesKnown is false until the node's routes have been read or guessed.
	Pending(view *fsm.View) (found []Pending, routesKnown bool)
	// Offers reports whether the node has, or is being given, a route of the name that it can delete.
	Offers(name fsm.NameKey) bool
	// PeerRoutes reads from the node which names it routes to a sibling. done must not block.
	PeerRoutes(sibling *fsm.Node, done func(names map[fsm.NameKey]struct{}, err error))
}

// planGroup builds a group's Plan from the old routes that its nodes have yet to lose, and decides
// which removed links must stay open. members has the group's drivers by node id.
func planGroup(view *fsm.View, releases []Pending, members map[string]Member) Plan {
	plan := Plan{pendingReleases: releases, linksToKeep: map[string]bool{}}
	for i, r := range releases {
		alone := Plan{pendingReleases: releases[i : i+1]}
		for id, sibling := range members {
			if r.Reason == slimcppb.WaitReason_WAIT_REASON_OLD_ROUTE || len(alone.NamesToGiveUp(view, id, sibling.Offers)) > 0 {
				plan.linksToKeep[r.LinkID] = true
			}
		}
	}
	return plan
}

// timeoutForGroupSize returns the timeout that applies to a node: limit in a group of three or more, at most
// briefTimeout with one sibling, and 0 without any.
func timeoutForGroupSize(view *fsm.View, node *fsm.Node, limit time.Duration) time.Duration {
	siblings := 0
	if group, ok := view.Group(node.Group); ok && node.Group != "" {
		siblings = group.Present
	}
	if node.State == fsm.NodePresent {
		siblings--
	}
	switch {
	case siblings < 1:
		return 0
	case siblings == 1:
		return min(limit, briefTimeout)
	}
	return limit
}
