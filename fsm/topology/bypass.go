package topology

import (
	"cmp"
	"container/heap"
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/spt"
)

// A bypassed group keeps its links, and is a leaf of every tree, unless no other working path
// reaches the groups behind it (protocol B1).
//
// Say that the hubs a and b are each linked with the sites x and y, and that a is bypassed. The tree of
// x reaches a and b at once, and then y through b. Now y loses its link with b. The tree of x still
// grows from b first, finds nothing, and reaches y through a.
//
// To block a's pairs instead would not do. Trees could then not tell a from a hub that is dead.

// maxPathLinks is as many links as a message can pass. A longer way around a group is no working way.
const maxPathLinks = 5

// Bypass says how much paths shun a group. It is zero for a group that they do not shun.
type Bypass struct {
	// Degree is higher for a group that is less fit to pass messages on.
	Degree int
	// Since orders the groups of one degree. The latest is the fittest, so that a second drain moves no
	// message back to a group that its operator may be stopping.
	Since uint64
}

// Compare orders groups, the fittest first.
func (b Bypass) Compare(other Bypass) int {
	return cmp.Or(cmp.Compare(b.Degree, other.Degree), cmp.Compare(other.Since, b.Since))
}

func worse(a, b Bypass) Bypass {
	if b.Compare(a) > 0 {
		return b
	}
	return a
}

// Bypassed has the groups that paths lead around. Graphs share it, so it is not changed once they have it.
type Bypassed map[string]Bypass

// With returns a copy in which a group has another bypass.
func (b Bypassed) With(group string, bypass Bypass) Bypassed {
	changed := Bypassed{}
	maps.Copy(changed, b)
	if changed[group] = bypass; bypass == (Bypass{}) {
		delete(changed, group)
	}
	return changed
}

// bestFirst returns the groups of a service's instances, the fittest first and otherwise in their order.
//
// A channel keeps its oldest member as the root, bypassed or not. Any other root would change as members
// leave, and a node whose member has left cannot delete its old routes: messages would circle (protocol N13).
func (b Bypassed) bestFirst(groups []string) []string {
	if len(b) == 0 || len(groups) < 2 {
		return groups
	}
	return slices.SortedStableFunc(slices.Values(groups), func(x, y string) int { return b[x].Compare(b[y]) })
}

// inside reports whether a path of a tree passes a bypassed group.
func (b Bypassed) inside(tree *spt.Tree) bool {
	if len(b) == 0 {
		return false
	}
	for group := range tree.Reach() {
		if parent, ok := tree.Parent(group); ok && parent != tree.Root() && b[parent] != (Bypass{}) {
			return true
		}
	}
	return false
}

// Bypassing returns the same topology with other bypassed groups, which become its own.
func (g *Graph) Bypassing(bypassed Bypassed) *Graph {
	e := g.expansion
	e.bypassed = bypassed
	return newGraph(e, g.blocked)
}

// Bypassed returns the groups that paths lead around. They belong to the graph.
func (g *Graph) Bypassed() Bypassed { return g.bypassed }

// Relays reports whether a segment has two neighbours of a group that have no usable link with each other.
// A tenant does not relay between them.
func (g *Graph) Relays(group string) bool {
	return !g.IsTenant(group) && slices.ContainsFunc(g.segmentsOf(group), func(s Segment) bool {
		return s.Usable().Degree(group) > 1 && !s.Usable().Simplicial(group)
	})
}

// hasCentre reports whether a group that is not bypassed, other than the given one, has a usable link with
// all others. No way around a bypassed group is then too long, whichever groups come and go.
func (s Segment) hasCentre(besides string) bool {
	usable := s.Usable()
	return slices.ContainsFunc(usable.Vertices(), func(group string) bool {
		return group != besides && !s.of.IsTenant(group) && s.of.bypassed[group] == Bypass{} && usable.Degree(group) == usable.Len()-1
	})
}

// LongWayAround returns two groups whose path passes a bypassed group in a segment where the way around
// it may be too long. In such a segment it costs a tree for each group.
func (g *Graph) LongWayAround(group string) (pair [2]string, found bool) {
	for _, segment := range g.segmentsOf(group) {
		if segment.hasCentre(group) {
			continue
		}
		for _, goal := range segment.Graph.Vertices() {
			for from := range segment.Graph.Neighbors(group) {
				if _, passes := g.Forest([]string{goal}).Hop(from, group); passes && goal != group {
					return [2]string{min(from, goal), max(from, goal)}, true
				}
			}
		}
	}
	return pair, false
}

// around returns the groups of a shortest path tree but its root, each after its parent, with paths that
// avoid bypassed groups. The tree grows from such a group only when it cannot grow from a fitter one.
// It is false if that puts a group out of a message's range, which would be worse than any stop.
func (b Bypassed) around(usable *spt.Graph, shortest *spt.Tree) (grown []tip, ok bool) {
	size, reached := len(slices.Collect(shortest.Reach())), map[string]bool{shortest.Root(): true}
	for tips := (&tips{{group: shortest.Root()}}); tips.Len() > 0; {
		from, _ := heap.Pop(tips).(tip)
		if least, _ := shortest.Depth(from.group); from.links > maxPathLinks && least <= maxPathLinks {
			return nil, false
		}
		grown = append(grown, from)
		if len(reached) == size {
			continue // In a mesh, the neighbours of all other groups would cost its edges.
		}
		for peer := range usable.Neighbors(from.group) {
			if !reached[peer] {
				reached[peer] = true
				heap.Push(tips, tip{group: peer, parent: from.group, links: from.links + 1, bypass: b[peer]})
			}
		}
	}
	return grown[1:], true
}

// tip is a group that a growing tree has reached.
type tip struct {
	group, parent string
	links         int // between the group and the root
	bypass        Bypass
}

// tips is a heap. Without bypassed groups its order is that of a shortest path tree.
type tips []tip

func (h tips) Len() int      { return len(h) }
func (h tips) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *tips) Push(x any)   { *h = append(*h, x.(tip)) }

func (h tips) Less(i, j int) bool {
	a, b := h[i], h[j]
	return cmp.Or(a.bypass.Compare(b.bypass), cmp.Compare(a.links, b.links), strings.Compare(a.group, b.group)) < 0
}

func (h *tips) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// JoinsAnyTwo reports whether two of some groups reach each other.
func (w *Ways) JoinsAnyTwo(groups []string) bool {
	now, seen := w.without("", nil), map[*place]string{} // by the root of a connected part; looked up only
	for _, group := range groups {
		for _, s := range w.of[group] {
			for _, root := range now.pieces(s, group) {
				if other, ok := seen[root]; ok && other != group {
					return true
				}
				seen[root] = group
			}
		}
	}
	return false
}

// EachReachesOne reports whether each of some groups is one of the goals, or reaches one.
func (w *Ways) EachReachesOne(groups, goals []string) bool {
	now := w.without("", nil)
	return !slices.ContainsFunc(groups, func(group string) bool {
		return !slices.ContainsFunc(goals, func(goal string) bool { return goal == group || now.joined(group, goal) })
	})
}
