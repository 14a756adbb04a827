package spt

// AddVertex adds a vertex. A vertex that exists is left as it is.
func (b *Builder) AddVertex(name string) { b.vertexID(name) }
