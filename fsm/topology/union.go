package topology

import (
	"cmp"
	"math"
	"slices"
)

// This file merges the trees that a name has in several segments into one forest.

// mergeTrees chooses which edges of a name's trees to keep, so that they form no cycle. Edges whose
// link works come first, and among them those that touch no bypassed (drained or aside) group, so that
// no bad edge displaces a better path of another segment.
//
// Say that x and y each have a segment with the hubs a and b, whose pair is blocked, and that y and b
// share a channel. The tree in x's segment leads from b through x to a. If it came first, y would keep
// its edge with a and lose its edge with b, and the channel would pass x. So the segment with most of
// the channel's groups goes first.
func (g *Graph) mergeTrees(parts []segmentTree) *edgeUnion {
	edges := g.edgesBestFirst(parts)
	joined := unionOfEdges(parts, edges)
	if !g.keepsSegments || g.blocked.Len() == 0 || !g.detourLeavesSegment(parts, joined) {
		return joined
	}
	weight := func(e treeEdge) int {
		if g.blocked.Has(e.group, e.parent) {
			return 0
		}
		return len(parts[e.treeIndex].announcers)
	}
	slices.SortStableFunc(edges, func(a, b treeEdge) int { return cmp.Compare(weight(b), weight(a)) })
	return unionOfEdges(parts, edges)
}

// unionOfEdges collects the edges in the given order, skipping those that would close a cycle. The
// edges of tenants that are leaves come last, so that no path passes such a tenant.
func unionOfEdges(parts []segmentTree, edges []treeEdge) *edgeUnion {
	joined := newEdgeUnion()
	var ofLeaves []treeEdge
	for _, e := range edges {
		if _, isLeaf := parts[e.treeIndex].tenantLeaves[e.group]; isLeaf {
			ofLeaves = append(ofLeaves, e)
		} else {
			joined.add(e.group, e.parent)
		}
	}
	slices.SortStableFunc(ofLeaves, func(a, b treeEdge) int {
		return parts[a.treeIndex].tenantLeaves[a.group].compare(parts[b.treeIndex].tenantLeaves[b.group])
	})
	for _, e := range ofLeaves {
		joined.addLeaf(e.group, e.parent)
	}
	return joined
}

// detourLeavesSegment reports whether some path, in order to avoid a link that does not work, leaves
// the segments that have the most groups announcing the name.
func (g *Graph) detourLeavesSegment(parts []segmentTree, joined *edgeUnion) bool {
	most := len(slices.MaxFunc(parts, func(a, b segmentTree) int { return len(a.announcers) - len(b.announcers) }).announcers)
	own := slices.DeleteFunc(slices.Clone(parts), func(p segmentTree) bool { return len(p.announcers) < most })
	if len(own) == len(parts) {
		return false
	}
	isForeign := func(group string) bool {
		return !slices.ContainsFunc(own, func(p segmentTree) bool { return p.tree.Reached(group) })
	}
	for _, p := range own {
		towards := joined.nextHopsTo(p.announcers[0])
		for group := range p.tree.Reach() {
			path := []string{group}
			for at := group; at != p.announcers[0]; at = towards[at] {
				path = append(path, towards[at])
			}
			if g.blocked.hasPairAmong(path) && slices.ContainsFunc(path, isForeign) {
				return true
			}
		}
	}
	return false
}

// treeEdge is an edge of one of a name's trees.
type treeEdge struct {
	treeIndex          int
	group, parent      string
	worstEndBypass     Bypass // the Bypass of the more strongly avoided of the edge's two groups
	worstTransitBypass Bypass // the Bypass of the most avoided group on the path to the root; a blocked pair is worse than any
}

// edgesBestFirst returns the edges of all of a name's trees, best first: those whose link works, and
// among them those whose groups are least avoided. Equally good edges are in the order of their trees,
// and breadth first. No path passes through a root, so it does not matter whether a root is bypassed.
//
// Say that the hubs a and b are both bypassed, and b is the more suitable. One segment links a with the
// root, and another leads from a through b. Both edges of a rank equally by their ends, since a is the
// worse end of each. So they are ordered by the groups that their paths to the root pass.
func (g *Graph) edgesBestFirst(parts []segmentTree) []treeEdge {
	var usable, unusable []treeEdge
	for i, p := range parts {
		transits := map[string]Bypass{} // by group; zero values are left out
		for group := range p.tree.Reach() {
			parent, ok := p.tree.Parent(group)
			if !ok {
				continue
			}
			e := treeEdge{treeIndex: i, group: group, parent: parent, worstEndBypass: g.bypassed[group]}
			if parent != p.announcers[0] {
				e.worstEndBypass = worseBypass(e.worstEndBypass, g.bypassed[parent])
				e.worstTransitBypass = worseBypass(transits[parent], g.bypassed[parent])
			}
			if g.blocked.Has(group, parent) {
				e.worstTransitBypass = Bypass{Degree: math.MaxInt}
				unusable = append(unusable, e)
			} else {
				usable = append(usable, e)
			}
			if e.worstTransitBypass != (Bypass{}) {
				transits[group] = e.worstTransitBypass
			}
		}
	}
	if len(g.bypassed) > 0 {
		slices.SortStableFunc(usable, func(a, b treeEdge) int {
			if order := a.worstEndBypass.Compare(b.worstEndBypass); order != 0 || g.ignoresTransit {
				return order
			}
			return a.worstTransitBypass.Compare(b.worstTransitBypass)
		})
	}
	return append(usable, unusable...)
}

// edgeUnion is a union-find structure that collects the edges of one name from all its segments without
// forming a cycle. It leaves out a new edge whose groups are already connected (protocol N3).
type edgeUnion struct {
	parent         map[string]string
	edges          map[[2]string]struct{}
	neighbours     map[string][]string // by group, over the edges that were kept
	attachedLeaves map[[2]string]bool  // keyed by a leaf and the union-find root of its parent
}

func newEdgeUnion() *edgeUnion {
	return &edgeUnion{parent: map[string]string{}, edges: map[[2]string]struct{}{}, neighbours: map[string][]string{}, attachedLeaves: map[[2]string]bool{}}
}

func (u *edgeUnion) findRoot(group string) string {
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

// add adds an edge unless it would close a cycle, and reports whether the edge is in the forest.
func (u *edgeUnion) add(a, b string) bool {
	edge := [2]string{min(a, b), max(a, b)}
	if _, used := u.edges[edge]; used {
		return true
	}
	rootA, rootB := u.findRoot(a), u.findRoot(b)
	if rootA == rootB {
		return false
	}
	u.parent[rootA] = rootB
	u.edges[edge] = struct{}{}
	u.neighbours[a] = append(u.neighbours[a], b)
	u.neighbours[b] = append(u.neighbours[b], a)
	return true
}

// nextHopsTo returns, for every group that is connected to goal, the next group on its path there.
func (u *edgeUnion) nextHopsTo(goal string) map[string]string {
	next := map[string]string{goal: goal}
	for queue := []string{goal}; len(queue) > 0; queue = queue[1:] {
		for _, group := range u.neighbours[queue[0]] {
			if _, known := next[group]; !known {
				next[group] = queue[0]
				queue = append(queue, group)
			}
		}
	}
	return next
}

// addLeaf attaches a leaf to parent, unless it already has an edge to parent's component. No path
// passes through a leaf, so it merges no components.
func (u *edgeUnion) addLeaf(leaf, parent string) {
	if key := [2]string{leaf, u.findRoot(parent)}; !u.attachedLeaves[key] {
		u.attachedLeaves[key] = true
		u.edges[[2]string{min(leaf, parent), max(leaf, parent)}] = struct{}{}
		u.neighbours[parent] = append(u.neighbours[parent], leaf)
	}
}

// hasAllEdgesOf reports whether no edge of a tree was left out.
func (u *edgeUnion) hasAllEdgesOf(tree pathTree) bool {
	for group := range tree.Reach() {
		parent, hasParent := tree.Parent(group)
		if _, used := u.edges[[2]string{min(group, parent), max(group, parent)}]; hasParent && !used {
			return false
		}
	}
	return true
}
