package fsm

import (
	"cmp"
	"slices"

	"github.com/slim-cp/slim-cp/fsm/topology"
)

// A pair of groups that the topology links is blocked while no message can pass
// between them, and for longer than a reconnect takes: they have no link and cannot get
// one, or their link is avoided or exhausted. Names are led
// around it where another path exists (protocol N4), for it would swallow all
// that lies behind it. The pair stays allowed: its link goes on being tried.

// Blocked reports whether names are led around two groups that the topology links.
func (t *tables) Blocked(a, b string) bool { return t.blocked.Has(a, b) }

// unusable reports whether two groups that the topology links are blocked. Before FlowSchema
// a group counts as long as a node that has not departed has an external endpoint.
func (t *tables) unusable(a, b string) bool {
	if link, ok := t.LinkBetween(a, b); ok {
		return link.shunned()
	}
	if t.flows() {
		return !t.mayLink(a, b)
	}
	return !t.dialable(a) && !t.dialable(b)
}

// shunned reports whether a live link blocks its pair.
func (l *Link) shunned() bool { return l.Avoided || l.Exhausted }

func (t *tables) dialable(group string) bool {
	record, ok := t.Group(group)
	return ok && record.Dialable > 0
}

// allBlocked finds the blocked pairs of the present topology. It costs the links
// and what is allowed to groups that nobody can dial or that have no connected node.
func (t *tables) allBlocked() topology.Pairs {
	found := topology.NewPairs()
	for pair := range scan(t.pairs) {
		if link, ok := t.Link(pair.linkID); ok && link.shunned() && t.graph.Allowed(pair.a, pair.b) {
			found.Put(pair.a, pair.b, true)
		}
	}
	for group := range scan(t.groups) {
		if group.Present == 0 || group.Dialable > 0 && group.Connected > 0 {
			continue
		}
		for _, peer := range t.graph.Neighbors(group.Name) {
			if t.unusable(group.Name, peer) {
				found.Put(group.Name, peer, true)
			}
		}
	}
	return found
}

// blockedChanges collects what a command did that may block pairs or free them.
type blockedChanges struct {
	all    bool     // the topology changed
	groups []string // came, went, or can be linked now or no longer
	pairs  []pairKey
	moved  []movedGroup
}

// movedGroup is a group that came or went. before is the topology that it was
// part of, nil if it came.
type movedGroup struct {
	group  string
	before *topology.Graph
}

// settleBlocked brings the blocked pairs up to date after a command, and finds
// out whether a path between two groups that were there before may differ.
func (a *applier) settleBlocked() {
	changes := a.blockedChanges
	switch {
	case changes.all:
		a.blocked = a.allBlocked()
		a.graph = a.graph.Avoiding(a.blocked)
		return // topologyChanged gave the trees a new revision
	case len(changes.groups)+len(changes.pairs)+len(changes.moved) == 0:
		return
	}
	changed := a.blockedBeside(changes)
	if len(changed) > 0 {
		a.graph = a.graph.Avoiding(a.blocked)
	}
	if a.pathsDiffer(changed, changes.moved) {
		a.treesChanged()
	}
}

// blockedBeside updates the pairs that changes concern and returns those that
// are blocked now and were not, or the other way round.
func (a *applier) blockedBeside(changes blockedChanges) []pairKey {
	var changed []pairKey
	update := func(x, y string) {
		blocked := a.unusable(x, y) && a.graph.Allowed(x, y)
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
		if a.flows() || !a.dialable(group) {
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

// pathsDiffer reports whether a path may differ between two groups that are
// there before and after. A pair of a group that came or went is no matter of
// others if no path of theirs leads through the group.
func (a *applier) pathsDiffer(changed []pairKey, moved []movedGroup) bool {
	came := map[string]bool{} // or went; looked up only
	for _, m := range moved {
		came[m.group] = true
		if !cmp.Or(m.before, a.graph).KeepsPaths(m.group) {
			return true
		}
	}
	return slices.ContainsFunc(changed, func(pair pairKey) bool { return !came[pair.a] && !came[pair.b] })
}

// WayAround reports whether, in every segment that links two groups, a path of
// other pairs joins them of which none is blocked.
func (v *View) WayAround(a, b string) bool { return v.graph.WayAround(a, b) }
