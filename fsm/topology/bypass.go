package topology

import (
	"cmp"
	"container/heap"
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/spt"
)

// A group is bypassed if all its nodes are drained or have stepped aside. It keeps its links, and is a
// leaf of every tree of paths, unless no other working path reaches the groups behind it (protocol B1).
//
// Say that the hubs a and b are each linked with the sites x and y, and that a is bypassed. The tree of
// x reaches a and b at once, and then y through b. Now y loses its link with b. The tree of x still
// grows from b first, finds nothing, and reaches y through a.
//
// Treating all links of a as broken (blocked pairs) instead would not work, since trees could then not
// distinguish a from a dead hub.

// maxPathLinks is the most links that a message can pass. A longer detour does not work.
const maxPathLinks = 5

// Bypass is how strongly paths avoid a group whose nodes are all drained or have stepped aside. It is
// zero for any other group.
type Bypass struct {
	// Degree is higher for a group that is less suitable for relaying messages.
	Degree int
	// Since orders the groups of one degree: paths prefer the higher value, normally the group that was
	// bypassed last. So a second drain moves no message back to a group that its operator may be
	// stopping.
	Since uint64
}

// Compare returns a negative number if paths prefer the group of b to that of other, a positive number
// if they prefer the other group, and 0 if neither.
func (b Bypass) Compare(other Bypass) int {
	return cmp.Or(cmp.Compare(b.Degree, other.Degree), cmp.Compare(other.Since, b.Since))
}

func worseBypass(a, b Bypass) Bypass {
	if b.Compare(a) > 0 {
		return b
	}
	return a
}

// Bypassed maps each group that paths avoid to its Bypass. Graphs share the map, so it must not be
// changed once a graph has it.
type Bypassed map[string]Bypass

// With returns a copy with the group's Bypass replaced. A zero Bypass removes the group.
func (b Bypassed) With(group string, bypass Bypass) Bypassed {
	changed := Bypassed{}
	maps.Copy(changed, b)
	if changed[group] = bypass; bypass == (Bypass{}) {
		delete(changed, group)
	}
	return changed
}

// sortBestFirst sorts the groups of a service's instances, so that the groups that paths avoid least
// come first. The sort is stable.
//
// It is not used for a channel, which keeps its oldest member as the root, bypassed or not. Any other
// root would change as members leave, and a node whose member has left cannot delete its old routes, so
// messages would circle (protocol N13).
func (b Bypassed) sortBestFirst(groups []string) []string {
	if len(b) == 0 || len(groups) < 2 {
		return groups
	}
	return slices.SortedStableFunc(slices.Values(groups), func(x, y string) int { return b[x].Compare(b[y]) })
}

// anyRelaysIn reports whether a group that paths should avoid relays messages in a tree: it has a
// child, and is not the root.
func (b Bypassed) anyRelaysIn(tree *spt.Tree) bool {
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

// Bypassing returns a copy of the graph whose paths avoid the groups in bypassed. The copy takes
// ownership of the map.
func (g *Graph) Bypassing(bypassed Bypassed) *Graph {
	e := g.expansion
	e.bypassed = bypassed
	return newGraph(e, g.blocked)
}

// Bypassed returns the groups that paths avoid. The caller must not change the map.
func (g *Graph) Bypassed() Bypassed { return g.bypassed }

// Relays reports whether a group has two neighbours in one segment that have no usable link with each
// other. It is false for a tenant, which does not relay.
func (g *Graph) Relays(group string) bool {
	return !g.IsTenant(group) && slices.ContainsFunc(g.segmentsOf(group), func(s Segment) bool {
		return s.Usable().Degree(group) > 1 && !s.Usable().Simplicial(group)
	})
}

// hasRelayLinkedToAll reports whether some group other than besides has a usable link with all others,
// and is neither bypassed (drained or aside) nor a tenant. No detour around a bypassed group is then
// too long, whichever groups come and go.
func (s Segment) hasRelayLinkedToAll(besides string) bool {
	usable := s.Usable()
	return slices.ContainsFunc(usable.Vertices(), func(group string) bool {
		return group != besides && !s.topology.IsTenant(group) && s.topology.bypassed[group] == Bypass{} && usable.Degree(group) == usable.Len()-1
	})
}

// LongDetour takes a group that paths should avoid. It returns two groups whose path still passes
// that group, in a segment where the detour may be too long. In such a segment it builds a tree for
// each group.
func (g *Graph) LongDetour(group string) (pair [2]string, found bool) {
	for _, segment := range g.segmentsOf(group) {
		if segment.hasRelayLinkedToAll(group) {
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

// detourTree builds a tree with the same root and groups as shortest, but with paths that avoid the
// bypassed groups in b: it extends the tree from such a group only when no less avoided group is left.
// It returns all groups but the root, each after its parent. It returns false if that puts a group more
// than maxPathLinks from the root, which would be worse than the stop of any hub.
func (b Bypassed) detourTree(usable *spt.Graph, shortest *spt.Tree) (grown []frontierGroup, ok bool) {
	size, reached := len(slices.Collect(shortest.Reach())), map[string]bool{shortest.Root(): true}
	for queue := (&frontier{{group: shortest.Root()}}); queue.Len() > 0; {
		from, _ := heap.Pop(queue).(frontierGroup)
		if least, _ := shortest.Depth(from.group); from.depth > maxPathLinks && least <= maxPathLinks {
			return nil, false
		}
		grown = append(grown, from)
		if len(reached) == size {
			continue // All groups are reached. In a mesh, scanning the remaining neighbours would visit every edge.
		}
		for peer := range usable.Neighbors(from.group) {
			if !reached[peer] {
				reached[peer] = true
				heap.Push(queue, frontierGroup{group: peer, parent: from.group, depth: from.depth + 1, bypass: b[peer]})
			}
		}
	}
	return grown[1:], true
}

// frontierGroup is a group that a growing tree has reached.
type frontierGroup struct {
	group, parent string
	depth         int // number of links between the group and the root
	bypass        Bypass
}

// frontier is a heap of the groups from which a tree can grow next. Without bypassed groups, its order
// gives a shortest path tree.
type frontier []frontierGroup

func (h frontier) Len() int      { return len(h) }
func (h frontier) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *frontier) Push(x any)   { *h = append(*h, x.(frontierGroup)) }

func (h frontier) Less(i, j int) bool {
	a, b := h[i], h[j]
	return cmp.Or(a.bypass.Compare(b.bypass), cmp.Compare(a.depth, b.depth), strings.Compare(a.group, b.group)) < 0
}

func (h *frontier) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// JoinsAnyTwo reports whether at least two of the given groups reach each other.
func (w *Ways) JoinsAnyTwo(groups []string) bool {
	now, seen := w.afterLossOf("", nil), map[*dfsVertex]string{} // by the root of a connected component; never iterated
	for _, group := range groups {
		for _, s := range w.searchesByGroup[group] {
			for _, root := range now.componentsOf(s, group) {
				if other, ok := seen[root]; ok && other != group {
					return true
				}
				seen[root] = group
			}
		}
	}
	return false
}

// EachReachesOne reports whether every one of groups is among the goals, or reaches one of them.
func (w *Ways) EachReachesOne(groups, goals []string) bool {
	now := w.afterLossOf("", nil)
	return !slices.ContainsFunc(groups, func(group string) bool {
		return !slices.ContainsFunc(goals, func(goal string) bool { return goal == group || now.joinedInAnySegment(group, goal) })
	})
}
