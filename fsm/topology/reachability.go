package topology

import (
	"cmp"
	"maps"
	"slices"
	"sort"

	"github.com/slim-cp/slim-cp/spt"
)

// Ways records which groups reach each other over the links that work, and which would not after the
// loss of a group. Two groups reach each other if one segment has a path between them. So the loss of a
// hub does not separate tenants that each have their own segment: they never reached each other. Under
// a guard, no path passes a tenant.
//
// Building it visits the edges of all segments once. A query then mostly visits only the neighbours of
// one group.
type Ways struct {
	topology        *Graph
	searches        []*segmentSearch
	searchesByGroup map[string][]*segmentSearch // the segments in which the group has a working link
}

// segmentSearch is a depth-first search over the working links of one segment. It finds the
// articulation points, the groups whose loss would split the segment, by the method of Hopcroft and
// Tarjan.
//
// Say that h is linked with a, b and c, and b with c. The search numbers a, h, b and c from 0 to 3. No
// link leads from b or c to a number below that of h. So these two, the numbers 2 to 3, reach the rest
// only through h.
type segmentSearch struct {
	graph      *spt.Graph
	neighbours map[string][]string // by group, its peers over working links
	// isTenant reports whether a group is a tenant. A tenant has no vertex; it belongs to each
	// component in which it has a neighbour.
	isTenant   func(group string) bool
	vertices   map[string]*dfsVertex
	visitOrder []string // the groups in the order in which they were visited
}

// dfsVertex is a group's position in the tree of a depth-first search.
type dfsVertex struct {
	// preorder is the group's number in the order of the search. Its descendants have the following
	// numbers, up to lastDescendant.
	preorder, lastDescendant int
	// root is the vertex at which the search of this connected component began.
	root *dfsVertex
	// cutSubtrees has, in order, the top vertex of each subtree that reaches the root only through this group.
	cutSubtrees []*dfsVertex
}

// Ways returns which groups reach each other over the edges for which works is true. It ignores blocked pairs.
func (g *Graph) Ways(works func(a, b string) bool) *Ways {
	w := &Ways{topology: g, searchesByGroup: map[string][]*segmentSearch{}}
	for _, segment := range g.Segments() {
		s := &segmentSearch{graph: segment.Graph, isTenant: g.IsTenant, neighbours: map[string][]string{}, vertices: map[string]*dfsVertex{}}
		for a, b := range segment.Graph.Edges() {
			if works(a, b) {
				s.neighbours[a], s.neighbours[b] = append(s.neighbours[a], b), append(s.neighbours[b], a)
			}
		}
		for _, group := range s.linkedGroups() {
			if s.vertices[group] == nil && !s.isTenant(group) {
				s.visit(group, nil)
			}
			w.searchesByGroup[group] = append(w.searchesByGroup[group], s)
		}
		w.searches = append(w.searches, s)
	}
	return w
}

// linkedGroups returns the groups that have a working link in the segment, in order.
func (s *segmentSearch) linkedGroups() []string { return slices.Sorted(maps.Keys(s.neighbours)) }

// componentGroups returns a group and all groups that it reaches in the segment. The group must have a vertex.
func (s *segmentSearch) componentGroups(group string) []string {
	root := s.vertices[group].root
	relays := s.visitOrder[root.preorder : root.lastDescendant+1]
	tenants := slices.DeleteFunc(s.linkedGroups(), func(other string) bool {
		return !s.isTenant(other) || !slices.ContainsFunc(s.neighbours[other], func(peer string) bool { return s.componentOf(peer, "") == root })
	})
	return slices.Concat(relays, tenants)
}

// visit numbers a group and its descendants in preorder. It returns their low point: the lowest number
// to which a link of any of them leads.
func (s *segmentSearch) visit(group string, root *dfsVertex) (lowest int) {
	p := &dfsVertex{preorder: len(s.visitOrder), root: root}
	if root == nil {
		p.root = p
	}
	s.vertices[group], s.visitOrder = p, append(s.visitOrder, group)
	lowest = p.preorder
	for _, peer := range s.neighbours[group] {
		if s.isTenant(peer) {
			continue
		}
		if known := s.vertices[peer]; known != nil {
			lowest = min(lowest, known.preorder)
			continue
		}
		below := s.visit(peer, p.root)
		if below >= p.preorder {
			p.cutSubtrees = append(p.cutSubtrees, s.vertices[peer])
		}
		lowest = min(lowest, below)
	}
	p.lastDescendant = len(s.visitOrder) - 1
	return lowest
}

// componentOf returns a vertex that identifies a group's connected component in the segment, after the
// group named by without is removed. without may be empty. It returns nil if the group has no vertex in
// the segment.
func (s *segmentSearch) componentOf(group, without string) *dfsVertex {
	p, lost := s.vertices[group], s.vertices[without]
	if p == nil {
		return nil
	}
	if lost != nil {
		at := sort.Search(len(lost.cutSubtrees), func(i int) bool { return lost.cutSubtrees[i].lastDescendant >= p.preorder })
		if at < len(lost.cutSubtrees) && lost.cutSubtrees[at].preorder <= p.preorder {
			return lost.cutSubtrees[at]
		}
	}
	return p.root
}

// Linked reports whether a group has a link that works.
func (w *Ways) Linked(group string) bool { return len(w.searchesByGroup[group]) > 0 }

// SeparatedBy returns two other groups that reach each other, but would not if the group lost its
// links. If keeps is not nil, the group keeps its links with the neighbours for which keeps is true.
func (w *Ways) SeparatedBy(group string, keeps func(peer string) bool) (pair [2]string, found bool) {
	if w.topology.IsTenant(group) {
		return pair, false
	}
	after := w.afterLossOf(group, keeps)
	for _, s := range w.searchesByGroup[group] {
		if after.joinedIn(s, s.neighbours[group]) {
			continue
		}
		if pair, found = after.separatedPair(s.neighbours[group]); found {
			return pair, true
		}
		// The group's neighbours still reach each other in other segments, but the groups beyond them
		// may not. So check the whole component.
		others := slices.DeleteFunc(s.componentGroups(group), func(other string) bool { return other == group })
		if pair, found = after.separatedPair(others); found {
			return pair, true
		}
	}
	return pair, false
}

// Gaps finds the groups whose being down separates others. It maps each such group to two groups that
// are not down and could reach each other only through it. Adjacent relaying groups that are down count
// as one: in the chain a, h1, h2, b, both hubs map to a and b.
func (w *Ways) Gaps(down, relays func(group string) bool) map[string][2]string {
	gaps, now := map[string][2]string{}, w.afterLossOf("", nil)
	for _, s := range w.searches {
		seen := map[string]bool{}
		for _, group := range s.graph.Vertices() {
			if seen[group] || !down(group) || s.isTenant(group) {
				continue
			}
			gap, border := s.adjacentDownGroups(group, down, relays, seen)
			if now.joinedIn(s, border) {
				continue
			}
			pair, found := now.separatedPair(border)
			if !found { // The neighbours of the down groups reach each other in other segments, but the groups beyond them may not.
				pair, found = now.separatedPair(slices.DeleteFunc(w.topology.reachableFrom(s.graph, group), down))
			}
			if found {
				for _, member := range gap {
					gaps[member] = pair
				}
			}
		}
	}
	return gaps
}

// adjacentDownGroups returns in gap a group that is down, together with the adjacent relaying groups
// that are down too. border has their neighbours that are not down. It adds the groups in gap to seen.
func (s *segmentSearch) adjacentDownGroups(group string, down, relays func(string) bool, seen map[string]bool) (gap, border []string) {
	gap, seen[group] = []string{group}, true
	for i := 0; i < len(gap); i++ {
		for peer := range s.graph.Neighbors(gap[i]) {
			if !down(peer) {
				border = append(border, peer)
			} else if !seen[peer] && relays(group) && relays(peer) && !s.isTenant(peer) {
				gap, seen[peer] = append(gap, peer), true
			}
		}
	}
	slices.Sort(border)
	return gap, slices.Compact(border)
}

// reachabilityAfterLoss answers which groups still reach each other after one group has lost some or all of its links.
type reachabilityAfterLoss struct {
	*Ways
	lostGroup string
	// mergedComponents has the connected components with which lostGroup keeps a link, and which
	// therefore stay joined. It maps them all to the vertex of lostGroup.
	mergedComponents map[*dfsVertex]*dfsVertex
	keepsLink        func(peer string) bool
}

func (w *Ways) afterLossOf(group string, keeps func(peer string) bool) reachabilityAfterLoss {
	r := reachabilityAfterLoss{Ways: w, lostGroup: group, mergedComponents: map[*dfsVertex]*dfsVertex{}, keepsLink: keeps}
	for _, s := range w.searchesByGroup[group] {
		for _, peer := range s.neighbours[group] {
			if keeps != nil && keeps(peer) && !s.isTenant(peer) {
				r.mergedComponents[s.componentOf(peer, group)] = s.vertices[group]
			}
		}
	}
	return r
}

// componentsOf returns the connected components of a segment that a group is in. Only a tenant can be in several.
func (r reachabilityAfterLoss) componentsOf(s *segmentSearch, group string) (all []*dfsVertex) {
	relays := []string{group}
	if s.isTenant(group) {
		relays = s.neighbours[group]
	}
	for _, relay := range relays {
		if relay == r.lostGroup {
			if r.keepsLink != nil && r.keepsLink(group) {
				all = append(all, s.vertices[relay])
			}
		} else if piece := s.componentOf(relay, r.lostGroup); piece != nil {
			all = append(all, cmp.Or(r.mergedComponents[piece], piece))
		}
	}
	return all
}

// joinedIn reports whether all the groups are in one component of a segment. Two groups of which the
// first is a tenant also count as joined if they have a direct link.
func (r reachabilityAfterLoss) joinedIn(s *segmentSearch, groups []string) bool {
	if len(groups) < 2 || len(groups) == 2 && s.isTenant(groups[0]) && slices.Contains(s.neighbours[groups[0]], groups[1]) {
		return true
	}
	return slices.ContainsFunc(r.componentsOf(s, groups[0]), func(piece *dfsVertex) bool {
		return !slices.ContainsFunc(groups[1:], func(group string) bool { return !slices.Contains(r.componentsOf(s, group), piece) })
	})
}

// joinedInAnySegment reports whether some segment has all the groups in one component.
func (r reachabilityAfterLoss) joinedInAnySegment(groups ...string) bool {
	fewest := slices.MinFunc(groups, func(a, b string) int { return len(r.searchesByGroup[a]) - len(r.searchesByGroup[b]) })
	return slices.ContainsFunc(r.searchesByGroup[fewest], func(s *segmentSearch) bool { return r.joinedIn(s, groups) })
}

// separatedPair returns two of the groups that no segment joins, the smaller name first.
func (r reachabilityAfterLoss) separatedPair(groups []string) (pair [2]string, found bool) {
	if r.joinedInAnySegment(groups...) {
		return pair, false
	}
	for i, a := range groups {
		for _, b := range groups[i+1:] {
			if !r.joinedInAnySegment(a, b) {
				return [2]string{min(a, b), max(a, b)}, true
			}
		}
	}
	return pair, false
}

// LostIn returns the sorted pairs of groups that reach each other in w, but not in other. It checks
// pair by pair only in those segments whose groups do not all reach each other in other.
func (w *Ways) LostIn(other *Ways) (lost [][2]string) {
	before, after := w.afterLossOf("", nil), other.afterLossOf("", nil)
	for _, s := range w.searches {
		groups := s.linkedGroups()
		if len(groups) == 0 || after.joinedInAnySegment(groups...) {
			continue
		}
		for i, a := range groups {
			for _, b := range groups[i+1:] {
				if before.joinedIn(s, []string{a, b}) && !after.joinedInAnySegment(a, b) {
					lost = append(lost, [2]string{a, b})
				}
			}
		}
	}
	slices.SortFunc(lost, func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
	return slices.Compact(lost)
}
