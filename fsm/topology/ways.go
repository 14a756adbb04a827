package topology

import (
	"slices"
	"sort"

	"github.com/slim-cp/slim-cp/spt"
)

// Ways says which groups reach each other over the links that work, and which would not after the loss
// of a group. Two groups reach each other if one segment joins them. So the tenants of a hub, each in
// a segment of its own, are not separated by its loss: they have never reached each other.
//
// Making it costs the edges of all segments once. A question then mostly costs the neighbours of one group.
type Ways struct {
	searches []*search
	of       map[string][]*search // by group, the segments in which it has a link that works
}

// search is a depth-first search over the working links of one segment. It finds the groups that hold
// the segment together, by the method of Hopcroft and Tarjan.
//
// Say that h is linked with a, b and c, and b with c. The search numbers a, h, b and c from 0 to 3.
// No link leads from b or c to a number below that of h. So these two, the numbers 2 to 3, lie behind h.
type search struct {
	graph  *spt.Graph
	near   map[string][]string // by group, its peers over working links
	places map[string]*place
	order  []string // the groups by their numbers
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
	w := &Ways{of: map[string][]*search{}}
	for _, segment := range g.Segments() {
		s := &search{graph: segment.Graph, near: map[string][]string{}, places: map[string]*place{}}
		var starts []string
		for a, b := range segment.Graph.Edges() {
			if works(a, b) {
				s.near[a], s.near[b], starts = append(s.near[a], b), append(s.near[b], a), append(starts, a)
			}
		}
		for _, group := range starts {
			if s.places[group] == nil {
				s.visit(group, nil)
			}
		}
		for _, group := range s.order {
			w.of[group] = append(w.of[group], s)
		}
		w.searches = append(w.searches, s)
	}
	return w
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
// empty. It is nil if the group has no working link in the segment.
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
	after := w.without(group, keeps)
	for _, s := range w.of[group] {
		if after.together(s, s.near[group]) {
			continue
		}
		if pair, found = after.apart(s.near[group]); found {
			return pair, true
		}
		// Other segments join the neighbours, but perhaps not the groups beyond them.
		root := s.places[group].root
		others := slices.DeleteFunc(slices.Clone(s.order[root.first:root.last+1]), func(other string) bool { return other == group })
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
			if seen[group] || !down(group) {
				continue
			}
			gap, border := s.gapAt(group, down, relays, seen)
			if now.together(s, border) {
				continue
			}
			pair, found := now.apart(border)
			if !found { // Other segments join the border, but perhaps not the groups beyond it.
				tree, _ := s.graph.Tree(group)
				pair, found = now.apart(slices.DeleteFunc(slices.Collect(tree.Reach()), down))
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
			} else if !seen[peer] && relays(group) && relays(peer) {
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
	kept map[*place]*place
}

func (w *Ways) without(group string, keeps func(peer string) bool) remainder {
	r := remainder{Ways: w, lost: group, kept: map[*place]*place{}}
	for _, s := range w.of[group] {
		for _, peer := range s.near[group] {
			if keeps != nil && keeps(peer) {
				r.kept[s.piece(peer, group)] = s.places[group]
			}
		}
	}
	return r
}

// together reports whether one segment joins all of some groups.
func (r remainder) together(s *search, groups []string) bool {
	var first *place
	for _, group := range groups {
		piece := s.piece(group, r.lost)
		if joined := r.kept[piece]; joined != nil {
			piece = joined
		}
		if first == nil {
			first = piece
		}
		if piece == nil || piece != first {
			return len(groups) == 1
		}
	}
	return true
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
