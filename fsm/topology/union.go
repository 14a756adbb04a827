package topology

import (
	"cmp"
	"math"
	"slices"
)

// This file makes one forest of the trees that a name has in several segments.

// unite returns the edges of some parts that are used. Those that are usable come first, and among them
// those that touch no bypassed group: neither may leave out a better path of another segment.
//
// Say that x and y each have a segment with the hubs a and b, whose pair is blocked, and that y and b share a
// channel. The tree in x's segment leads from b through x to a. If it came first, y would keep its edge with a
// and lose that with b, and the channel would pass x. So the segment with most of the channel's groups goes first.
func (g *Graph) unite(parts []part) *union {
	edges := g.edgesBestFirst(parts)
	joined := unionOf(parts, edges)
	if !g.keepsSegments || g.blocked.Len() == 0 || !g.strays(parts, joined) {
		return joined
	}
	weight := func(e treeEdge) int {
		if g.blocked.Has(e.group, e.parent) {
			return 0
		}
		return len(parts[e.part].members)
	}
	slices.SortStableFunc(edges, func(a, b treeEdge) int { return cmp.Compare(weight(b), weight(a)) })
	return unionOf(parts, edges)
}

// unionOf takes the edges in their order, and those of leaves last, so that no path passes a leaf.
func unionOf(parts []part, edges []treeEdge) *union {
	joined := newUnion()
	var ofLeaves []treeEdge
	for _, e := range edges {
		if _, isLeaf := parts[e.part].leaves[e.group]; isLeaf {
			ofLeaves = append(ofLeaves, e)
		} else {
			joined.add(e.group, e.parent)
		}
	}
	slices.SortStableFunc(ofLeaves, func(a, b treeEdge) int {
		return parts[a.part].leaves[a.group].compare(parts[b.part].leaves[b.group])
	})
	for _, e := range ofLeaves {
		joined.addLeaf(e.group, e.parent)
	}
	return joined
}

// strays reports whether a path leaves the parts with the most announcing groups to get around a blocked pair.
func (g *Graph) strays(parts []part, joined *union) bool {
	most := len(slices.MaxFunc(parts, func(a, b part) int { return len(a.members) - len(b.members) }).members)
	own := slices.DeleteFunc(slices.Clone(parts), func(p part) bool { return len(p.members) < most })
	if len(own) == len(parts) {
		return false
	}
	isForeign := func(group string) bool {
		return !slices.ContainsFunc(own, func(p part) bool { return p.tree.Reached(group) })
	}
	for _, p := range own {
		towards := joined.towards(p.members[0])
		for group := range p.tree.Reach() {
			path := []string{group}
			for at := group; at != p.members[0]; at = towards[at] {
				path = append(path, towards[at])
			}
			if g.blocked.among(path) && slices.ContainsFunc(path, isForeign) {
				return true
			}
		}
	}
	return false
}

// treeEdge is an edge of one of several parts.
type treeEdge struct {
	part          int
	group, parent string
	bypass        Bypass // the worse one of its ends
	transit       Bypass // the worst one of the groups between the group and the root; a blocked pair is worse than any
}

// edgesBestFirst returns the edges of all parts. Those that are equally good are in order of their
// parts, and breadth first. No path passes a root, so it does not matter whether that is bypassed.
//
// Say that the hubs a and b are both bypassed, and b is the fitter one. One segment links a with the root, and another
// leads from a through b. Both edges of a are as bad as a itself, so the groups that their paths pass decide.
func (g *Graph) edgesBestFirst(parts []part) []treeEdge {
	var usable, unusable []treeEdge
	for i, p := range parts {
		transits := map[string]Bypass{} // by group, unless it is zero
		for group := range p.tree.Reach() {
			parent, ok := p.tree.Parent(group)
			if !ok {
				continue
			}
			e := treeEdge{part: i, group: group, parent: parent, bypass: g.bypassed[group]}
			if parent != p.members[0] {
				e.bypass = worse(e.bypass, g.bypassed[parent])
				e.transit = worse(transits[parent], g.bypassed[parent])
			}
			if g.blocked.Has(group, parent) {
				e.transit = Bypass{Degree: math.MaxInt}
				unusable = append(unusable, e)
			} else {
				usable = append(usable, e)
			}
			if e.transit != (Bypass{}) {
				transits[group] = e.transit
			}
		}
	}
	if len(g.bypassed) > 0 {
		slices.SortStableFunc(usable, func(a, b treeEdge) int {
			if order := a.bypass.Compare(b.bypass); order != 0 || g.ignoresTransit {
				return order
			}
			return a.transit.Compare(b.transit)
		})
	}
	return append(usable, unusable...)
}

// union keeps the edges of one name a forest over all its segments: an edge
// whose groups are connected already is left out, unless it is in use itself
// (protocol N3).
type union struct {
	parent map[string]string
	edges  map[[2]string]struct{}
	near   map[string][]string // by the used edges
	hung   map[[2]string]bool  // by a leaf and the root of its parent
}

func newUnion() *union {
	return &union{parent: map[string]string{}, edges: map[[2]string]struct{}{}, near: map[string][]string{}, hung: map[[2]string]bool{}}
}

func (u *union) root(group string) string {
	for {
		parent, ok := u.parent[group]
		if !ok {
			return group
		}
		if grand, ok := u.parent[parent]; ok {
			u.parent[group] = grand
		}
		group = parent
	}
}

// add reports whether the edge is used.
func (u *union) add(a, b string) bool {
	edge := [2]string{min(a, b), max(a, b)}
	if _, used := u.edges[edge]; used {
		return true
	}
	rootA, rootB := u.root(a), u.root(b)
	if rootA == rootB {
		return false
	}
	u.parent[rootA] = rootB
	u.edges[edge] = struct{}{}
	u.near[a] = append(u.near[a], b)
	u.near[b] = append(u.near[b], a)
	return true
}

// towards returns for every connected group the next one on its way to a goal.
func (u *union) towards(goal string) map[string]string {
	next := map[string]string{goal: goal}
	for queue := []string{goal}; len(queue) > 0; queue = queue[1:] {
		for _, group := range u.near[queue[0]] {
			if _, known := next[group]; !known {
				next[group] = queue[0]
				queue = append(queue, group)
			}
		}
	}
	return next
}

// addLeaf gives a leaf one edge with each set of connected groups. No path leads on from the leaf, so it
// connects nothing.
func (u *union) addLeaf(leaf, parent string) {
	if key := [2]string{leaf, u.root(parent)}; !u.hung[key] {
		u.hung[key] = true
		u.edges[[2]string{min(leaf, parent), max(leaf, parent)}] = struct{}{}
		u.near[parent] = append(u.near[parent], leaf)
	}
}

// usesAll reports whether no edge of a tree was left out.
func (u *union) usesAll(tree pathTree) bool {
	for group := range tree.Reach() {
		parent, hasParent := tree.Parent(group)
		if _, used := u.edges[[2]string{min(group, parent), max(group, parent)}]; hasParent && !used {
			return false
		}
	}
	return true
}
