package fsm

import (
	"cmp"
	"slices"

	"github.com/slim-cp/slim-cp/fsm/topology"
)

// A pair of groups that the topology links is blocked while no message can pass between them for longer
// than a reconnect takes: they have no link and cannot get one, or their link is marked as Avoided or
// Exhausted. Paths avoid a blocked pair where a detour exists (protocol N4), since it would lose all
// messages for the groups behind it. The pair stays in the topology, and its link is still dialled.

// Blocked reports whether paths avoid the edge between two groups because no message can pass it.
func (t *tables) Blocked(a, b string) bool { return t.blocked.Has(a, b) }

// shouldBlockPair reports whether paths should avoid the edge of two groups: their link is marked as
// Avoided or Exhausted, or they have no link and cannot get one. Before schema 5, they count as able to
// get one if a present node of either group has an external endpoint.
func (t *tables) shouldBlockPair(a, b string) bool {
	if link, ok := t.LinkBetween(a, b); ok {
		return link.blocksPair()
	}
	if t.hasFlowSchema() {
		return !t.canCreateLink(a, b)
	}
	return !t.hasDialableNode(a) && !t.hasDialableNode(b)
}

// blocksPair reports whether a live link makes paths avoid its pair of groups.
func (l *Link) blocksPair() bool { return l.Avoided || l.Exhausted }

func (t *tables) hasDialableNode(group string) bool {
	record, ok := t.Group(group)
	return ok && record.Dialable > 0
}

// computeBlockedPairs computes all pairs of groups whose edge paths should avoid. It visits every link,
// and every edge of the groups that cannot be dialled or have no connected node.
func (t *tables) computeBlockedPairs() topology.Pairs {
	found := topology.NewPairs()
	for pair := range scan(t.pairs) {
		if link, ok := t.Link(pair.linkID); ok && link.blocksPair() && t.graph.Allowed(pair.a, pair.b) {
			found.Put(pair.a, pair.b, true)
		}
	}
	for group := range scan(t.groups) {
		if group.Present == 0 || group.Dialable > 0 && group.Connected > 0 {
			continue
		}
		for _, peer := range t.graph.Neighbors(group.Name) {
			if t.shouldBlockPair(group.Name, peer) {
				found.Put(group.Name, peer, true)
			}
		}
	}
	return found
}

// blockedChanges collects the changes of one command that may block a pair of groups, so that paths
// avoid its edge, or unblock it.
type blockedChanges struct {
	recomputeAll   bool     // the topology changed
	groups         []string // groups that were added or removed, or whose ability to get links changed
	pairs          []pairKey
	addedOrRemoved []addedOrRemovedGroup
}

// addedOrRemovedGroup is a group that a command has added to the graph or removed from it. graphBefore is the
// graph from which it was removed, or nil if it was added.
type addedOrRemovedGroup struct {
	group       string
	graphBefore *topology.Graph
}

// updateBlockedPairs updates, after a command, the set of pairs of groups whose edge paths avoid. It
// raises TreesRevision if a path between two existing groups may have changed.
func (a *applier) updateBlockedPairs() {
	changes := a.blockedChanges
	switch {
	case changes.recomputeAll:
		a.blocked = a.computeBlockedPairs()
		a.graph = a.graph.Avoiding(a.blocked)
		return // invalidatePaths has already raised TreesRevision
	case len(changes.groups)+len(changes.pairs)+len(changes.addedOrRemoved) == 0:
		return
	}
	changed := a.updateAffectedPairs(changes)
	if len(changed) > 0 {
		a.graph = a.graph.Avoiding(a.blocked)
	}
	if a.pathsDiffer(changed, changes.addedOrRemoved) {
		a.bumpTreesRevision()
	}
}

// updateAffectedPairs decides again, for each pair of groups that the changes affect, whether paths
// avoid its edge. It returns the pairs that have become blocked or unblocked.
func (a *applier) updateAffectedPairs(changes blockedChanges) []pairKey {
	var changed []pairKey
	update := func(x, y string) {
		blocked := a.shouldBlockPair(x, y) && a.graph.Allowed(x, y)
		if a.blocked.Has(x, y) == blocked {
			return
		}
		if len(changed) == 0 {
			a.blocked = a.blocked.Copy()
		}
		a.blocked.Put(x, y, blocked)
		changed = append(changed, pairOf(x, y))
	}
	for _, group := range changes.groups {
		peers := slices.Collect(a.blocked.Of(group))
		if a.hasFlowSchema() || !a.hasDialableNode(group) {
			peers = append(peers, a.graph.Neighbors(group)...)
		}
		for _, peer := range peers {
			update(group, peer)
		}
	}
	for _, pair := range changes.pairs {
		update(pair.a, pair.b)
	}
	return changed
}

// pathsDiffer reports whether the command may have changed a path between two groups that exist both
// before and after it. changed are the pairs that it has blocked or unblocked. Pairs with an added or
// removed group are ignored if no path between other groups passes that group.
func (a *applier) pathsDiffer(changed []pairKey, moved []addedOrRemovedGroup) bool {
	came := map[string]bool{} // groups that were added or removed; never iterated
	for _, m := range moved {
		came[m.group] = true
		if !cmp.Or(m.graphBefore, a.graph).KeepsPaths(m.group) {
			return true
		}
	}
	return slices.ContainsFunc(changed, func(pair pairKey) bool { return !came[pair.a] && !came[pair.b] })
}

// Detour reports whether the link of two groups has a detour: in every segment that links them,
// another path without blocked pairs joins them.
func (v *View) Detour(a, b string) bool { return v.graph.Detour(a, b) }
