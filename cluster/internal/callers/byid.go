package callers

import "sync"

// MaxIDs is how many replica ids a ByID stores: eight times the maximum size of a cluster. So many ids
// can only be invented ones, and the limit is needed since anybody who knows the cluster id can claim
// any replica id.
const MaxIDs = 72

// ByID is a bounded map from replica ids to values. When it is full it is cleared. Its zero value is
// ready for use, and it is safe for concurrent use.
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

// Set sets the value of an id, and reports whether the id had no value before.
func (b *ByID[V]) Set(id string, value V) (first bool) {
	b.Update(func(values map[string]V) {
		_, known := values[id]
		values[id], first = value, !known
	})
	return first
}

// Update calls change with the map, under the lock. change may add at most one entry.
func (b *ByID[V]) Update(change func(map[string]V)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.values == nil || len(b.values) >= MaxIDs {
		b.values = map[string]V{}
	}
	change(b.values)
}
