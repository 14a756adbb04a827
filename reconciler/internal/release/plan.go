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
// Therefore a node releases a name before another one gets it (protocol C16):
//
//  1. No node sets a name that a node of its group has yet to release.
//  2. If that node cannot delete its route, its siblings give the name up until the connection ends.
//  3. The source of a removed link ends the connection only when that can do no harm at either end.
//
// This file has these decisions. They follow from the state and the mirrors, and remember nothing.

const (
	// releaseLimit bounds a wait for a connection that its node cannot end. Without a keepalive on
	// its server, a node gives a silent connection up after 140 s.
	releaseLimit = 150 * time.Second
	// KeepaliveLimit bounds most other waits. The recommended keepalives end a silent connection in 10 s.
	KeepaliveLimit = 12 * time.Second
	// briefLimit bounds a wait for a few round trips. It is also the bound in a group of two, where
	// a stale route misleads nothing until a third node comes, or its name connects to the node that has it.
	briefLimit = time.Second
)

// Pending is what one node has yet to give up over one link.
type Pending struct {
	fsm.RouteWait
	// names is nil if nothing is known of the node's routes. It then stands for every name.
	names map[fsm.NameKey]struct{}
	until time.Time
}

func (r *Pending) covers(name fsm.NameKey) bool {
	_, listed := r.names[name]
	return listed || r.names == nil
}

// recalls reports whether the release takes its names from the siblings that have them.
func (r *Pending) recalls() bool { return r.Reason == slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION }

// Plan is what the nodes of one group wait for. It is immutable. The zero value waits for nothing.
type Plan struct {
	releases []Pending
	// kept are the ids of the links whose end would leave a stale route in the group.
	kept map[string]bool
}

// Waits reports whether any node of the group has something to release.
func (p Plan) Waits() bool { return len(p.releases) > 0 }

// waitOf returns how long at most a node holds its route of a name back for a sibling.
func (p Plan) waitOf(nodeID string, name fsm.NameKey) (longest Wait) {
	for i := range p.releases {
		if r := &p.releases[i]; r.NodeID != nodeID && r.covers(name) {
			longest = longest.OrLonger(Wait{r.RouteWait, time.Until(r.until)})
		}
	}
	return longest
}

// recalled reports whether a node has to give a name up for now. Several gateways hold a channel
// by right, so channels stay.
func (p Plan) recalled(nodeID string, name desired.Name) bool {
	return name.Record != nil && !desired.InSeveralGroups(name.Record) && slices.ContainsFunc(p.releases, func(r Pending) bool {
		return r.recalls() && r.NodeID != nodeID && r.covers(name.Key) && time.Now().Before(r.until)
	})
}

// RecalledFrom returns the recalled names that a node holds and can delete.
func (p Plan) RecalledFrom(view *fsm.View, nodeID string, holds func(fsm.NameKey) bool) (names []desired.Name) {
	for _, r := range p.releases {
		if !r.recalls() || r.NodeID == nodeID {
			continue
		}
		for key := range r.names {
			if name := desired.LookUp(view, key); holds(key) && p.recalled(nodeID, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// keeps reports whether the source of a removed link has to keep its connection for now.
func (p Plan) keeps(link *fsm.Link) bool {
	return p.kept[link.ID] || slices.ContainsFunc(p.releases, func(r Pending) bool { return r.NodeID == link.DestNode && r.names == nil })
}

// Member is a node with a session, as the plan of its group needs it. Its methods take its lock.
type Member interface {
	// Pending returns what the node has yet to give up. read is false while its routes are not known.
	Pending(view *fsm.View) (found []Pending, read bool)
	// Offers reports whether the node has, or is being given, a route of the name that it can delete.
	Offers(name fsm.NameKey) bool
	// PeerRoutes asks the node which names it routes to a sibling. done must not block.
	PeerRoutes(sibling *fsm.Node, done func(names map[fsm.NameKey]struct{}, err error))
}

// planGroup makes the plan of a group from the releases of its nodes. members are by node id.
func planGroup(view *fsm.View, releases []Pending, members map[string]Member) Plan {
	plan := Plan{releases: releases, kept: map[string]bool{}}
	for i, r := range releases {
		alone := Plan{releases: releases[i : i+1]}
		for id, sibling := range members {
			if r.Reason == slimcppb.WaitReason_WAIT_REASON_OLD_ROUTE || len(alone.RecalledFrom(view, id, sibling.Offers)) > 0 {
				plan.kept[r.LinkID] = true
			}
		}
	}
	return plan
}

// limitIn shortens a limit for a node that has only one sibling. It is 0 for a node without any.
func limitIn(view *fsm.View, node *fsm.Node, limit time.Duration) time.Duration {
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
		return min(limit, briefLimit)
	}
	return limit
}
