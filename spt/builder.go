package spt

import (
	"maps"
	"slices"
)

// Builder collects the vertices and edges of a Graph, in any order. It is not
// safe for concurrent use.
type Builder struct {
	shared    *Vertices        // vertices that the graph has from the start; may be nil
	ids       map[string]int32 // number of each added vertex, in order of arrival, after those of shared
	edges     []edge
	universal map[int32]struct{}
}

type edge struct{ a, b int32 }

// NewBuilder returns a builder of an empty graph.
func NewBuilder() *Builder {
	return &Builder{ids: make(map[string]int32), universal: make(map[int32]struct{})}
}

// Vertices is an immutable set of vertices that many graphs can share. A graph with exactly these
// vertices stores no names of its own.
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

// VertexSet returns the graph's vertices, so that another graph can share them.
func (g *Graph) VertexSet() *Vertices { return &Vertices{names: g.names, index: g.index} }

// NewBuilderWith returns a builder of a graph that has these vertices, and no edges yet.
func NewBuilderWith(vertices *Vertices) *Builder {
	b := NewBuilder()
	b.shared = vertices
	return b
}

// AddEdge adds an undirected edge and those of its ends that are missing. An
// edge that exists is left as it is, and a vertex gets no edge to itself.
func (b *Builder) AddEdge(from, to string) {
	f, t := b.vertexID(from), b.vertexID(to)
	if f != t {
		b.edges = append(b.edges, edge{f, t})
	}
}

// AddUniversal adds a vertex, if it is missing, and makes it adjacent to every
// other vertex, also to those that are added later. This is the form for a
// group whose neighbours are "*": it costs one flag and not an edge per group.
func (b *Builder) AddUniversal(name string) {
	b.universal[b.vertexID(name)] = struct{}{}
}

func (b *Builder) vertexID(name string) int32 {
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

// Build returns the graph of what was added so far. The builder remains usable.
func (b *Builder) Build() *Graph {
	vertices, rank := b.sortedVertices()
	g := &Graph{names: vertices.names, index: vertices.index}
	g.isUniversal = make([]bool, len(g.names))
	for id := range b.universal { // any order: each iteration sets its own element
		g.isUniversal[sortedID(rank, id)] = true
	}
	explicit := b.adjacency(rank, g.isUniversal)
	g.markUniversal(explicit)
	g.packEdges(explicit)
	return g
}

// sortedVertices returns all vertices, and rank, which maps each vertex's number in the builder to its
// position in sorted order. rank is nil if the two are the same.
func (b *Builder) sortedVertices() (all *Vertices, rank []int32) {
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
	for name, id := range b.ids { // any order: each iteration sets its own element
		rank[id] = all.index[name]
	}
	return all, rank
}

func sortedID(rank []int32, id int32) int32 {
	if rank == nil {
		return id
	}
	return rank[id]
}

// adjacency returns for each vertex its explicit neighbours, ascending and without duplicates. It
// returns no lists at all if there are no edges. Edges at a universal vertex, one that is adjacent to
// all others, are implied and left out.
func (b *Builder) adjacency(rank []int32, universal []bool) [][]int32 {
	if len(b.edges) == 0 {
		return nil
	}
	lists := make([][]int32, len(universal))
	for _, e := range b.edges {
		x, y := sortedID(rank, e.a), sortedID(rank, e.b)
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

// markUniversal marks each vertex that is adjacent to all others as universal, so that a graph has one
// representation however it was described.
func (g *Graph) markUniversal(explicit [][]int32) {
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

// packEdges copies the edges between vertices that are not universal into targets and offsets. Both
// stay nil if there are no such edges.
func (g *Graph) packEdges(explicit [][]int32) {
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

// Induced returns the subgraph of those vertices that are in names, which must be sorted. Its cost
// depends on the size of the graph, not on the number of names.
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
		for _, w := range g.explicitNeighbors(int32(v)) {
			if rank[w] > id {
				b.edges = append(b.edges, edge{id, rank[w]})
			}
		}
	}
	return b.Build()
}
