package topology

import (
	"slices"
	"strings"
)

// maxForests bounds the cache of forests. A fleet needs one for each list of
// groups that announce a name together, mostly one a group.
const maxForests = 4096

// Forest says where a name goes, for all names that the same groups announce in
// the same order of age: in each segment up the shortest path tree of its oldest
// announcer, and from there down to the others (protocol N3). Blocked pairs are in
// it only where nothing else joins the groups.
type Forest struct {
	hops map[string][]Hop // by group, each list by peer
}

// Hop is one step: the group forwards the name over its link with the peer.
type Hop struct {
	Peer string
	// Groups are the announcing groups that are reached over it.
	Groups []string
}

// Forest returns the forest of an ordered list of announcing groups.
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
	var parts []part
	for _, segment := range g.segmentsOf(groups...) {
		var members []string
		for _, group := range groups {
			if segment.Graph.HasEdges(group) {
				members = append(members, group)
			}
		}
		// A segment may fall apart into groups that cannot reach each other: each
		// part has a tree of its own.
		for len(members) > 0 {
			var p part
			p, members = g.partOf(segment, members)
			parts = append(parts, p)
		}
	}
	f.addParts(parts, g.blocked, g.bypassed)
	f.sortHops()
	return f
}

func (f *Forest) sortHops() {
	for _, hops := range f.hops { // any order: each list is sorted by itself
		slices.SortFunc(hops, func(a, b Hop) int { return strings.Compare(a.Peer, b.Peer) })
	}
}

// addParts adds the hops of all parts. The edges that are usable come first, and among them those
// that touch no bypassed group: neither may leave out a better path of another segment.
func (f *Forest) addParts(parts []part, blocked Pairs, bypassed Bypassed) {
	if len(parts) == 1 { // one tree has no cycle
		f.addTree(parts[0])
		return
	}
	joined := newUnion()
	whole := slices.Repeat([]bool{true}, len(parts))
	for _, e := range edgesBestFirst(parts, blocked, bypassed) {
		whole[e.part] = joined.add(e.group, e.parent) && whole[e.part]
	}
	for i, p := range parts {
		if whole[i] {
			f.addTree(p)
		}
	}
	for i, p := range parts {
		if !whole[i] {
			f.addDetours(p, joined)
		}
	}
}

// treeEdge is an edge of one of several parts.
type treeEdge struct {
	part          int
	group, parent string
	bypass        Bypass // the worse one of its ends
}

// edgesBestFirst returns the edges of all parts. Those that are equally good are in order of their
// parts, and breadth first. No path passes a root, so it does not matter whether that is bypassed.
func edgesBestFirst(parts []part, blocked Pairs, bypassed Bypassed) []treeEdge {
	var usable, unusable []treeEdge
	for i, p := range parts {
		for group := range p.tree.Reach() {
			parent, ok := p.tree.Parent(group)
			if !ok {
				continue
			}
			e := treeEdge{part: i, group: group, parent: parent, bypass: bypassed[group]}
			if above := bypassed[parent]; parent != p.members[0] && above.Compare(e.bypass) > 0 {
				e.bypass = above
			}
			if blocked.Has(group, parent) {
				unusable = append(unusable, e)
			} else {
				usable = append(usable, e)
			}
		}
	}
	if len(bypassed) > 0 {
		slices.SortStableFunc(usable, func(a, b treeEdge) int { return a.bypass.Compare(b.bypass) })
	}
	return append(usable, unusable...)
}

// part is a tree of a segment with the announcing groups in it, the oldest
// first; it is the root.
type part struct {
	tree    pathTree
	members []string
}

// partOf returns the part in which the first member is, and the members of the
// other parts.
func (g *Graph) partOf(segment Segment, members []string) (part, []string) {
	usable := segment.Usable()
	if g.keepsRoots && len(members) == 1 { // two members must not meet at a root that is cut off
		usable = usableTowards(segment, g.blocked, members[0])
	}
	tree, ok := usableTree(segment.Graph, usable, members[0], g.bypassed)
	if !ok {
		return part{}, nil
	}
	p := part{tree: tree}
	var others []string
	for _, member := range members {
		if tree.Reached(member) {
			p.members = append(p.members, member)
		} else {
			others = append(others, member)
		}
	}
	return p, others
}

// addTree adds the hops of a part all of whose edges are used: up to the root
// everywhere, and down towards the other announcing groups.
func (f *Forest) addTree(p part) {
	below := map[string][]string{} // announcing groups at or under a group
	for _, member := range p.members {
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
		above := p.members
		if len(under) > 0 {
			above = slices.DeleteFunc(slices.Clone(p.members), func(member string) bool { return slices.Contains(under, member) })
			f.addHop(parent, group, under)
		}
		f.addHop(group, parent, above)
	}
}

// addDetours adds the hops of a part some of whose edges were left out, because
// other segments connect their groups for this name already: each group goes to
// each announcing one over the edges that are used.
func (f *Forest) addDetours(p part, joined *union) {
	for _, member := range p.members {
		towards := joined.towards(member)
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

// Hops returns the steps from a group, by peer. They belong to the forest.
func (f *Forest) Hops(group string) []Hop { return f.hops[group] }

// Hop returns the step from a group to a peer.
func (f *Forest) Hop(group, peer string) (Hop, bool) {
	hops := f.hops[group]
	i, ok := slices.BinarySearchFunc(hops, peer, func(h Hop, peer string) int { return strings.Compare(h.Peer, peer) })
	if !ok {
		return Hop{}, false
	}
	return hops[i], true
}

// HopsBeyond counts the steps that another forest lacks.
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

// Path returns the groups that a message passes from one group to an announcing one, both
// included; nil if no way leads there.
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

// union keeps the edges of one name a forest over all its segments: an edge
// whose groups are connected already is left out, unless it is in use itself
// (protocol N3).
type union struct {
	parent map[string]string
	edges  map[[2]string]struct{}
	near   map[string][]string // by the used edges
}

func newUnion() *union {
	return &union{parent: map[string]string{}, edges: map[[2]string]struct{}{}, near: map[string][]string{}}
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
