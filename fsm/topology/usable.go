package topology

import (
	"iter"
	"slices"

	"github.com/slim-cp/slim-cp/spt"
)

// usableGraph returns a segment's graph without the edges whose link does not work (the blocked pairs),
// or the graph itself if it has none. A group that is linked with all others and has no blocked pair
// stays a universal vertex, stored as one flag. So a mesh with one blocked pair takes time linear in
// its groups, not in its edges.
func usableGraph(graph *spt.Graph, blocked Pairs) *spt.Graph {
	if blocked.Len() == 0 {
		return graph
	}
	vertices := graph.Vertices()
	touched := map[string]bool{}
	for _, group := range vertices {
		for peer := range blocked.Of(group) {
			if graph.Adjacent(group, peer) {
				touched[group] = true
				break
			}
		}
	}
	if len(touched) == 0 {
		return graph
	}
	universal := func(group string) bool { return !touched[group] && graph.Degree(group) == len(vertices)-1 }
	builder := spt.NewBuilderWith(graph.VertexSet())
	for _, group := range vertices {
		if universal(group) {
			builder.AddUniversal(group)
			continue
		}
		for peer := range graph.Neighbors(group) {
			if group < peer && !universal(peer) && !blocked.Has(group, peer) {
				builder.AddEdge(group, peer)
			}
		}
	}
	return builder.Build()
}

// usablePlusRootEdges returns a segment's graph of working links, with some broken links (blocked
// pairs) added back: those between the root and groups to which it has no working path.
func usablePlusRootEdges(graph, usable *spt.Graph, blocked Pairs, root string) *spt.Graph {
	cut := slices.Collect(blocked.Of(root))
	if len(cut) < 2 {
		return usable // a tree uses a single blocked pair anyway, if it needs it
	}
	if tree, ok := usable.Tree(root); ok {
		cut = slices.DeleteFunc(cut, tree.Reached)
	}
	if len(cut) < 2 {
		return usable
	}
	rest := blocked.Copy()
	for _, peer := range cut {
		rest.Put(root, peer, false)
	}
	return usableGraph(graph, rest)
}

// pathTree is a tree of paths to one root.
type pathTree interface {
	// Reach yields the groups of the tree, each after its parent.
	Reach() iter.Seq[string]
	Parent(group string) (string, bool)
	// Path returns the groups on the path from group up to the root, both included.
	Path(group string) []string
	Reached(group string) bool
}

// usableTree returns a tree from a root over all groups that the graph connects to it. Groups that have
// a path over working links are joined by such a path. A broken link (a blocked pair) is in the tree
// only where the tree of the full graph uses it to reach groups that nothing else joins. That gives
// these groups a route that can be explained, and that works as soon as the link does. Within these
// rules, paths avoid the groups in bypassed.
func usableTree(graph, usable *spt.Graph, root string, bypassed Bypassed) (pathTree, bool) {
	configured, ok := graph.Tree(root)
	if !ok || usable == graph && !bypassed.anyRelaysIn(configured) {
		return configured, ok
	}
	t := &assembledTree{parents: map[string]string{}, bypassed: bypassed}
	t.addComponent(usable, root, "")
	for group := range configured.Reach() {
		if !t.Reached(group) {
			parent, _ := configured.Parent(group) // the parent was yielded earlier, so it is in the tree
			t.addComponent(usable, group, parent)
		}
	}
	return t, true
}

// assembledTree is a pathTree that is built piece by piece, from one tree for each connected component
// of the graph of working links.
type assembledTree struct {
	parents  map[string]string // by group; empty for the root
	order    []string
	bypassed Bypassed
}

// addComponent adds the component of the usable graph that contains entry, with entry as a child of parent.
func (t *assembledTree) addComponent(usable *spt.Graph, entry, parent string) {
	t.add(entry, parent)
	if !usable.HasEdges(entry) {
		return
	}
	tree, _ := usable.Tree(entry) // A group with edges is in the graph.
	if t.bypassed.anyRelaysIn(tree) {
		if grown, ok := t.bypassed.detourTree(usable, tree); ok {
			for _, reached := range grown {
				t.add(reached.group, reached.parent)
			}
			return
		}
	}
	for group := range tree.Reach() {
		if above, ok := tree.Parent(group); ok {
			t.add(group, above)
		}
	}
}

func (t *assembledTree) add(group, parent string) {
	t.parents[group] = parent
	t.order = append(t.order, group)
}

// Reach implements pathTree.
func (t *assembledTree) Reach() iter.Seq[string] {
	return slices.Values(t.order)
}

// Parent implements pathTree.
func (t *assembledTree) Parent(group string) (string, bool) {
	parent := t.parents[group]
	return parent, parent != ""
}

// Path implements pathTree.
func (t *assembledTree) Path(group string) []string {
	if !t.Reached(group) {
		return nil
	}
	path := []string{group}
	for parent, ok := t.Parent(group); ok; parent, ok = t.Parent(parent) {
		path = append(path, parent)
	}
	return path
}

// Reached implements pathTree.
func (t *assembledTree) Reached(group string) bool {
	_, ok := t.parents[group]
	return ok
}
