package spt

import (
	"maps"
	"slices"
)

// Builder collects the vertices and edges of a Graph, in any order. It is not
// safe for concurrent use.
type Builder struct {
	shared    *Vertices        // all of them are in the graph; nil: none are
	ids       map[string]int32 // name to a number in order of arrival, those of shared first
	edges     []edge
	universal map[int32]struct{}
}

type edge struct{ a, b int32 }

// NewBuilder returns a builder of an empty graph.
func NewBuilder() *Builder {
	return &Builder{ids: make(map[string]int32), universal: make(map[int32]struct{})}
}

// Vertices is a set of vertices that many graphs have in common: each graph that has
// these and no others keeps no names of its own. It never changes.
type Vertices struct {
	names []string
	index map[string]int32
}

// NewVertices returns the set of these names, in any order.
func NewVertices(names []string) *Vertices {
	v := &Vertices{names: slices.Compact(slices.Sorted(slices.Values(names)))}
	v.index = make(map[string]int32, len(v.names))
	for i, name := range v.names {
		v.index[name] = int32(i)
	}
	return v
}

// Has reports whether the set has the vertex.
func (v *Vertices) Has(name string) bool {
	_, ok := v.index[name]
	return ok
}

// VertexSet returns the graph's vertices, for another graph that has the same.
func (g *Graph) VertexSet() *Vertices { return &Vertices{names: g.names, index: g.index} }

// NewBuilderWith returns a builder of a graph that has these vertices, and no edges yet.
func NewBuilderWith(vertices *Vertices) *Builder {
	b := NewBuilder()
	b.shared = vertices
	return b
}

// AddVertex adds a vertex. A vertex that exists is left as it is.
func (b *Builder) AddVertex(name string) { b.id(name) }

// AddEdge adds an undirected edge and those of its ends that are missing. An
// edge that exists is left as it is, and a vertex gets no edge to itself.
func (b *Builder) AddEdge(from, to string) {
	f, t := b.id(from), b.id(to)
	if f != t {
		b.edges = append(b.edges, edge{f, t})
	}
}

// AddUniversal adds a vertex, if it is missing, and makes it adjacent to every
// other vertex, also to those that are added later. This is the form for a
// group whose neighbours are "*": it costs one flag and not an edge per group.
func (b *Builder) AddUniversal(name string) {
	b.universal[b.id(name)] = struct{}{}
}

func (b *Builder) id(name string) int32 {
	shared := 0
	if b.shared != nil {
		if id, ok := b.shared.index[name]; ok {
			return id
		}
		shared = len(b.shared.names)
	}
	id, ok := b.ids[name]
	if !ok {
		id = int32(shared + len(b.ids))
		b.ids[name] = id
	}
	return id
}

// Build returns the graph of what was added so far. The builder may be used on.
func (b *Builder) Build() *Graph {
	vertices, rank := b.vertices()
	g := &Graph{names: vertices.names, index: vertices.index}
	g.isUniversal = make([]bool, len(g.names))
	for id := range b.universal { // any order: each sets a place of its own
		g.isUniversal[ranked(rank, id)] = true
	}
	explicit := b.adjacency(rank, g.isUniversal)
	g.promote(explicit)
	g.pack(explicit)
	return g
}

// vertices returns the vertices, and for each number in order of arrival its place among
// them, nil if they are the same.
func (b *Builder) vertices() (all *Vertices, rank []int32) {
	if b.shared != nil && len(b.ids) == 0 {
		return b.shared, nil
	}
	var shared []string
	if b.shared != nil {
		shared = b.shared.names
	}
	// any order: NewVertices sorts them
	all = NewVertices(slices.AppendSeq(slices.Clone(shared), maps.Keys(b.ids)))
	rank = make([]int32, len(all.names))
	for id, name := range shared {
		rank[id] = all.index[name]
	}
	for name, id := range b.ids { // any order: each sets a place of its own
		rank[id] = all.index[name]
	}
	return all, rank
}

func ranked(rank []int32, id int32) int32 {
	if rank == nil {
		return id
	}
	return rank[id]
}

// adjacency lists for each vertex its explicit neighbours, ascending and
// without duplicates; no lists at all if there are no edges. Edges at a universal vertex
// are implied and left out.
func (b *Builder) adjacency(rank []int32, universal []bool) [][]int32 {
	if len(b.edges) == 0 {
		return nil
	}
	lists := make([][]int32, len(universal))
	for _, e := range b.edges {
		x, y := ranked(rank, e.a), ranked(rank, e.b)
		if universal[x] || universal[y] {
			continue
		}
		lists[x] = append(lists[x], y)
		lists[y] = append(lists[y], x)
	}
	for i, list := range lists {
		slices.Sort(list)
		lists[i] = slices.Compact(list)
	}
	return lists
}

// promote marks the vertices as universal whose explicit edges reach everybody,
// so that a graph has one form however it was described.
func (g *Graph) promote(explicit [][]int32) {
	declared := 0
	for _, universal := range g.isUniversal {
		if universal {
			declared++
		}
	}
	for v := range g.isUniversal {
		edges := 0
		if explicit != nil {
			edges = len(explicit[v])
		}
		if declared+edges == len(g.names)-1 || g.isUniversal[v] {
			g.isUniversal[v] = true
			g.universal = append(g.universal, int32(v))
		}
	}
}

// pack copies the edges between vertices that are not universal into one array, of which
// there is none without such edges.
func (g *Graph) pack(explicit [][]int32) {
	keep := func(v int, w int32) bool { return !g.isUniversal[v] && !g.isUniversal[w] }
	total := 0
	for v, list := range explicit {
		for _, w := range list {
			if keep(v, w) {
				total++
			}
		}
	}
	if total == 0 {
		return
	}
	g.targets = make([]int32, 0, total)
	g.offsets = make([]int, 1, len(explicit)+1)
	for v, list := range explicit {
		for _, w := range list {
			if keep(v, w) {
				g.targets = append(g.targets, w)
			}
		}
		g.offsets = append(g.offsets, len(g.targets))
	}
}

// Induced returns the part of the graph between those of its vertices that are among some names,
// which must be in order. It costs the graph, not the names.
func (g *Graph) Induced(names []string) *Graph {
	kept := &Vertices{index: make(map[string]int32, min(len(names), len(g.names)))}
	rank := make([]int32, len(g.names))
	for v, name := range g.names {
		if len(names) > 0 && names[0] < name {
			at, _ := slices.BinarySearch(names, name)
			names = names[at:]
		}
		if rank[v] = unreached; len(names) > 0 && names[0] == name {
			rank[v], names = int32(len(kept.names)), names[1:]
			kept.index[name], kept.names = rank[v], append(kept.names, name)
		}
	}
	b := NewBuilderWith(kept)
	for v, id := range rank {
		if id == unreached {
			continue
		}
		if g.isUniversal[v] {
			b.universal[id] = struct{}{}
		}
		for _, w := range g.explicit(int32(v)) {
			if rank[w] > id {
				b.edges = append(b.edges, edge{id, rank[w]})
			}
		}
	}
	return b.Build()
}
