package callers

import "sync"

// MaxIDs are remembered: eight times what a cluster can have. More ids are made up: with
// the cluster's id anybody may name any.
const MaxIDs = 72

// ByID remembers a value for each replica id. When it is full it begins anew. Its zero
// value is ready for use by any goroutine.
type ByID[V any] struct {
	mu     sync.Mutex
	values map[string]V
}

// Get returns the value of an id.
func (b *ByID[V]) Get(id string) (V, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	value, ok := b.values[id]
	return value, ok
}

// Set sets the value of an id, and reports whether it is the first.
func (b *ByID[V]) Set(id string, value V) (first bool) {
	b.Update(func(values map[string]V) {
		_, known := values[id]
		values[id], first = value, !known
	})
	return first
}

// Update lets a function change the values. It may add one.
func (b *ByID[V]) Update(change func(map[string]V)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.values == nil || len(b.values) >= MaxIDs {
		b.values = map[string]V{}
	}
	change(b.values)
}
