package topology

import (
	"slices"
	"strings"
)

// maxForests is the most forests that a graph caches. A fleet needs one for each list of groups that
// announce a name together, which is mostly one for each group.
const maxForests = 4096

// Forest has the paths towards one list of announcing groups, oldest first. All names with that list
// share it. In each segment a message goes up the shortest path tree of the oldest announcer, and from
// there down to the other announcers (protocol N3). It uses a pair of groups whose link does not work
// only where nothing else joins the groups.
type Forest struct {
	hops map[string][]Hop // by group; each list is sorted by peer
}

// Hop is one step of a path: a group forwards the name over its link with Peer.
type Hop struct {
	Peer string
	// Groups are the announcing groups that are reached over this hop.
	Groups []string
}

// Forest returns the paths of the names that these groups announce. The oldest announcer comes first in groups.
func (g *Graph) Forest(groups []string) *Forest {
	if len(groups) == 0 {
		return &Forest{}
	}
	key := strings.Join(groups, "\x00")
	g.mu.Lock()
	defer g.mu.Unlock()
	if cached, ok := g.forests[key]; ok {
		return cached
	}
	if len(g.forests) >= maxForests {
		clear(g.forests)
	}
	built := g.buildForest(groups)
	g.forests[key] = built
	return built
}

func (g *Graph) buildForest(groups []string) *Forest {
	f := &Forest{hops: map[string][]Hop{}}
	var parts []segmentTree
	for _, segment := range g.segmentsOf(groups...) {
		var members []string
		for _, group := range groups {
			if segment.Graph.HasEdges(group) {
				members = append(members, group)
			}
		}
		// A segment may consist of several connected components. Each one with an announcer gets its own tree.
		for len(members) > 0 {
			var p segmentTree
			p, members = g.buildSegmentTree(segment, members)
			parts = append(parts, p)
		}
	}
	if len(parts) == 1 { // a single tree has no cycle, so no edge has to be left out
		f.addTree(parts[0])
	} else if len(parts) > 1 {
		f.addSegmentTrees(parts, g.mergeTrees(parts))
	}
	f.sortHops()
	return f
}

func (f *Forest) sortHops() {
	for _, hops := range f.hops { // any order: each list is sorted by itself
		slices.SortFunc(hops, func(a, b Hop) int { return strings.Compare(a.Peer, b.Peer) })
	}
}

// addSegmentTrees adds the hops of a name's trees in several segments. It uses only the edges in
// joined, which has left out those that would close a cycle.
func (f *Forest) addSegmentTrees(parts []segmentTree, joined *edgeUnion) {
	var broken []segmentTree
	for _, p := range parts {
		if joined.hasAllEdgesOf(p.tree) {
			f.addTree(p)
		} else {
			broken = append(broken, p)
		}
	}
	for _, p := range broken {
		f.addDetours(p, joined)
	}
}

// segmentTree is a name's tree of paths in one connected component of a segment. announcers are the
// announcing groups in it, oldest first; the first is the root.
type segmentTree struct {
	tree       pathTree
	announcers []string
	// tenantLeaves has the parent of each tenant in the tree that does not announce the name.
	tenantLeaves map[string]leafParent
}

// buildSegmentTree returns a name's tree of paths in a segment. members are the announcing groups, and
// the first is the root. It also returns the members that the tree does not reach.
func (g *Graph) buildSegmentTree(segment Segment, members []string) (segmentTree, []string) {
	graph, usable, hasTenants := segment.Graph, segment.Usable(), len(g.trusted) > 0
	if hasTenants {
		graph = g.relaySubgraph(graph, members)
		usable = usableGraph(graph, g.blocked)
	}
	if g.keepsRoots && len(members) == 1 { // only for a single announcing group: the paths between two must not meet at a root whose links are down
		usable = usablePlusRootEdges(graph, usable, g.blocked, members[0])
	}
	tree, ok := usableTree(graph, usable, members[0], g.bypassed)
	if !ok {
		return segmentTree{}, nil
	}
	p := segmentTree{tree: tree}
	var others []string
	for _, member := range members {
		if tree.Reached(member) {
			p.announcers = append(p.announcers, member)
		} else {
			others = append(others, member)
		}
	}
	if hasTenants {
		p = g.withTenantLeaves(p, segment.Graph)
	}
	return p, others
}

// addTree adds the hops of a tree that has kept all its edges: from every group up to the root, and
// down towards the other announcing groups.
func (f *Forest) addTree(p segmentTree) {
	below := map[string][]string{} // by group, the announcing groups in its subtree
	for _, member := range p.announcers {
		for _, group := range p.tree.Path(member) {
			below[group] = append(below[group], member)
		}
	}
	for group := range p.tree.Reach() {
		parent, ok := p.tree.Parent(group)
		if !ok {
			continue
		}
		under := below[group]
		above := p.announcers
		if len(under) > 0 {
			above = slices.DeleteFunc(slices.Clone(p.announcers), func(member string) bool { return slices.Contains(under, member) })
			f.addHop(parent, group, under)
		}
		f.addHop(group, parent, above)
	}
}

// addDetours adds the hops of a tree that has lost edges, because other segments already connect those
// groups for this name. Each group of the tree reaches each announcing group over the edges that were
// kept.
func (f *Forest) addDetours(p segmentTree, joined *edgeUnion) {
	for _, member := range p.announcers {
		towards := joined.nextHopsTo(member)
		for group := range p.tree.Reach() {
			for at := group; at != member; at = towards[at] {
				f.addHop(at, towards[at], []string{member})
			}
		}
	}
}

func (f *Forest) addHop(from, to string, groups []string) {
	for i, existing := range f.hops[from] {
		if existing.Peer == to {
			merged := append(slices.Clone(existing.Groups), groups...)
			slices.Sort(merged)
			f.hops[from][i].Groups = slices.Compact(merged)
			return
		}
	}
	f.hops[from] = append(f.hops[from], Hop{Peer: to, Groups: groups})
}

// Hops returns the hops from a group, sorted by peer. The caller must not change them.
func (f *Forest) Hops(group string) []Hop { return f.hops[group] }

// Hop returns the hop from a group to a peer, if there is one.
func (f *Forest) Hop(group, peer string) (Hop, bool) {
	hops := f.hops[group]
	i, ok := slices.BinarySearchFunc(hops, peer, func(h Hop, peer string) int { return strings.Compare(h.Peer, peer) })
	if !ok {
		return Hop{}, false
	}
	return hops[i], true
}

// HopsBeyond counts the hops of this forest that the other forest lacks.
func (f *Forest) HopsBeyond(other *Forest) (count int) {
	for group, hops := range f.hops { // any order: it is a sum
		for _, hop := range hops {
			if _, ok := other.Hop(group, hop.Peer); !ok {
				count++
			}
		}
	}
	return count
}

// Path returns the groups that a message passes from one group to an announcing group, both included.
// It returns nil if there is no path.
func (f *Forest) Path(from, goal string) []string {
	path := []string{from}
	for from != goal {
		at := slices.IndexFunc(f.hops[from], func(hop Hop) bool { return slices.Contains(hop.Groups, goal) })
		if at < 0 || len(path) > len(f.hops) {
			return nil
		}
		from = f.hops[from][at].Peer
		path = append(path, from)
	}
	return path
}
