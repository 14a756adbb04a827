package topology

import (
	"cmp"
	"maps"
	"slices"
	"sort"

	"github.com/slim-cp/slim-cp/spt"
)

// Ways says which groups reach each other over the links that work, and which would not after the loss
// of a group. Two groups reach each other if one segment joins them. So the tenants of a hub, each in
// a segment of its own, are not separated by its loss: they have never reached each other.
// Under a guard, no way passes a tenant.
//
// Making it costs the edges of all segments once. A question then mostly costs the neighbours of one group.
type Ways struct {
	topology *Graph
	searches []*search
	of       map[string][]*search // by group, the segments in which it has a link that works
}

// search is a depth-first search over the working links of one segment. It finds the groups that hold
// the segment together, by the method of Hopcroft and Tarjan.
//
// Say that h is linked with a, b and c, and b with c. The search numbers a, h, b and c from 0 to 3.
// No link leads from b or c to a number below that of h. So these two, the numbers 2 to 3, lie behind h.
type search struct {
	graph *spt.Graph
	near  map[string][]string // by group, its peers over working links
	// A tenant has no place. It belongs to each piece in which it has a neighbour.
	isTenant func(group string) bool
	places   map[string]*place
	order    []string // the groups by their numbers
}

// place is where a search has found a group.
type place struct {
	// The group has the number first. Those that were found from it have the numbers up to last.
	first, last int
	// root is where the search of this connected part began.
	root *place
	// behind has, in order, the first place of each piece that only this group joins with the root.
	behind []*place
}

// Ways returns the ways over those edges of the graph whose links work. Blocked pairs play no part.
func (g *Graph) Ways(works func(a, b string) bool) *Ways {
	w := &Ways{topology: g, of: map[string][]*search{}}
	for _, segment := range g.Segments() {
		s := &search{graph: segment.Graph, isTenant: g.IsTenant, near: map[string][]string{}, places: map[string]*place{}}
		for a, b := range segment.Graph.Edges() {
			if works(a, b) {
				s.near[a], s.near[b] = append(s.near[a], b), append(s.near[b], a)
			}
		}
		for _, group := range s.linked() {
			if s.places[group] == nil && !s.isTenant(group) {
				s.visit(group, nil)
			}
			w.of[group] = append(w.of[group], s)
		}
		w.searches = append(w.searches, s)
	}
	return w
}

// linked returns the groups that have a working link in the segment, in order.
func (s *search) linked() []string { return slices.Sorted(maps.Keys(s.near)) }

// partOf returns the groups that one with a place reaches in the segment, and itself.
func (s *search) partOf(group string) []string {
	root := s.places[group].root
	relays := s.order[root.first : root.last+1]
	tenants := slices.DeleteFunc(s.linked(), func(other string) bool {
		return !s.isTenant(other) || !slices.ContainsFunc(s.near[other], func(peer string) bool { return s.piece(peer, "") == root })
	})
	return slices.Concat(relays, tenants)
}

// visit numbers a group and all that are found from it. It returns the lowest number to which a link
// of any of them leads.
func (s *search) visit(group string, root *place) (lowest int) {
	p := &place{first: len(s.order), root: root}
	if root == nil {
		p.root = p
	}
	s.places[group], s.order = p, append(s.order, group)
	lowest = p.first
	for _, peer := range s.near[group] {
		if s.isTenant(peer) {
			continue
		}
		if known := s.places[peer]; known != nil {
			lowest = min(lowest, known.first)
			continue
		}
		below := s.visit(peer, p.root)
		if below >= p.first {
			p.behind = append(p.behind, s.places[peer])
		}
		lowest = min(lowest, below)
	}
	p.last = len(s.order) - 1
	return lowest
}

// piece stands for the part of the segment in which a group is without another group, which may be
// empty. It is nil if the group has no place in the segment.
func (s *search) piece(group, without string) *place {
	p, lost := s.places[group], s.places[without]
	if p == nil {
		return nil
	}
	if lost != nil {
		at := sort.Search(len(lost.behind), func(i int) bool { return lost.behind[i].last >= p.first })
		if at < len(lost.behind) && lost.behind[at].first <= p.first {
			return lost.behind[at]
		}
	}
	return p.root
}

// Linked reports whether a group has a link that works.
func (w *Ways) Linked(group string) bool { return len(w.of[group]) > 0 }

// SeparatedBy returns two other groups that reach each other, and would not if a group lost its
// links. It keeps those with the peers that pass the test keeps, which may be nil.
func (w *Ways) SeparatedBy(group string, keeps func(peer string) bool) (pair [2]string, found bool) {
	if w.topology.IsTenant(group) {
		return pair, false
	}
	after := w.without(group, keeps)
	for _, s := range w.of[group] {
		if after.together(s, s.near[group]) {
			continue
		}
		if pair, found = after.apart(s.near[group]); found {
			return pair, true
		}
		// Other segments join the neighbours, but perhaps not the groups beyond them.
		others := slices.DeleteFunc(s.partOf(group), func(other string) bool { return other == group })
		if pair, found = after.apart(others); found {
			return pair, true
		}
	}
	return pair, false
}

// Gaps returns, for the groups that are down, two groups that are not, and that would reach each other
// only through it. Relays that are down and next to each other form one gap: in the chain a, h1, h2, b
// both hubs get a and b.
func (w *Ways) Gaps(down, relays func(group string) bool) map[string][2]string {
	gaps, now := map[string][2]string{}, w.without("", nil)
	for _, s := range w.searches {
		seen := map[string]bool{}
		for _, group := range s.graph.Vertices() {
			if seen[group] || !down(group) || s.isTenant(group) {
				continue
			}
			gap, border := s.gapAt(group, down, relays, seen)
			if now.together(s, border) {
				continue
			}
			pair, found := now.apart(border)
			if !found { // Other segments join the border, but perhaps not the groups beyond it.
				pair, found = now.apart(slices.DeleteFunc(w.topology.joinedWith(s.graph, group), down))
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

// gapAt returns the gap of a group that is down, and its neighbours that are not. It marks the gap as seen.
func (s *search) gapAt(group string, down, relays func(string) bool, seen map[string]bool) (gap, border []string) {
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

// remainder is what is left of the ways after a group has lost links.
type remainder struct {
	*Ways
	lost string
	// kept has the pieces that the group still joins, each with the group's own place.
	kept  map[*place]*place
	keeps func(peer string) bool
}

func (w *Ways) without(group string, keeps func(peer string) bool) remainder {
	r := remainder{Ways: w, lost: group, kept: map[*place]*place{}, keeps: keeps}
	for _, s := range w.of[group] {
		for _, peer := range s.near[group] {
			if keeps != nil && keeps(peer) && !s.isTenant(peer) {
				r.kept[s.piece(peer, group)] = s.places[group]
			}
		}
	}
	return r
}

// pieces returns the parts of a segment that a group is in. Only a tenant can be in several.
func (r remainder) pieces(s *search, group string) (all []*place) {
	relays := []string{group}
	if s.isTenant(group) {
		relays = s.near[group]
	}
	for _, relay := range relays {
		if relay == r.lost {
			if r.keeps != nil && r.keeps(group) {
				all = append(all, s.places[relay])
			}
		} else if piece := s.piece(relay, r.lost); piece != nil {
			all = append(all, cmp.Or(r.kept[piece], piece))
		}
	}
	return all
}

// together reports whether one part of a segment joins all of some groups. Two tenants may also have a link
// of their own.
func (r remainder) together(s *search, groups []string) bool {
	if len(groups) < 2 || len(groups) == 2 && s.isTenant(groups[0]) && slices.Contains(s.near[groups[0]], groups[1]) {
		return true
	}
	return slices.ContainsFunc(r.pieces(s, groups[0]), func(piece *place) bool {
		return !slices.ContainsFunc(groups[1:], func(group string) bool { return !slices.Contains(r.pieces(s, group), piece) })
	})
}

// joined reports whether any segment joins all of some groups.
func (r remainder) joined(groups ...string) bool {
	fewest := slices.MinFunc(groups, func(a, b string) int { return len(r.of[a]) - len(r.of[b]) })
	return slices.ContainsFunc(r.of[fewest], func(s *search) bool { return r.together(s, groups) })
}

// apart returns two of several groups that no segment joins, in order.
func (r remainder) apart(groups []string) (pair [2]string, found bool) {
	if r.joined(groups...) {
		return pair, false
	}
	for i, a := range groups {
		for _, b := range groups[i+1:] {
			if !r.joined(a, b) {
				return [2]string{min(a, b), max(a, b)}, true
			}
		}
	}
	return pair, false
}

// LostIn returns the pairs of groups that reach each other, and do not by other ways, in order. In a segment
// that the other ways do not keep together, it costs a look at each pair.
func (w *Ways) LostIn(other *Ways) (lost [][2]string) {
	before, after := w.without("", nil), other.without("", nil)
	for _, s := range w.searches {
		groups := s.linked()
		if len(groups) == 0 || after.joined(groups...) {
			continue
		}
		for i, a := range groups {
			for _, b := range groups[i+1:] {
				if before.together(s, []string{a, b}) && !after.joined(a, b) {
					lost = append(lost, [2]string{a, b})
				}
			}
		}
	}
	slices.SortFunc(lost, func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
	return slices.Compact(lost)
}
