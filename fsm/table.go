package fsm

import (
	"iter"
	"sync"

	"github.com/tidwall/btree"
)

// table is an ordered set of immutable records. Copying it costs O(1); a copy
// and its original are independent and may be used by different goroutines.
//
// The B-tree is behind an interface, so that neither the field nor the methods name the library's
// generic type. If they did, every package that uses a View would compile the whole tree again for each
// kind of record, which takes far longer than the package itself.
type table[T any] struct {
	tree interface {
		Len() int
		Min() (T, bool)
		Get(T) (T, bool)
		GetAt(int) (T, bool)
		Set(T) (T, bool)
		Delete(T) (T, bool)
	}
}

func newTable[T any](less func(a, b T) bool) table[T] {
	// The tree's own lock is not needed: one goroutine writes, and readers have copies that nobody writes.
	return table[T]{tree: btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

func (t table[T]) len() int            { return t.tree.Len() }
func (t table[T]) get(key T) (T, bool) { return t.tree.Get(key) }
func (t table[T]) set(record T)        { t.tree.Set(record) }
func (t table[T]) delete(key T)        { t.tree.Delete(key) }
func (t table[T]) has(key T) bool      { _, ok := t.tree.Get(key); return ok }
func (t table[T]) first() (T, bool)    { return t.tree.Min() }

// These pools hold keys for lookUp. A key is a whole record of some hundred bytes, which would
// otherwise be allocated for each lookup.
var nodeKeyPool, linkKeyPool, nameKeyPool sync.Pool

// lookUp finds a record in a table without allocating: it takes the search key from the pool keys. fill
// must set every field by which the table is ordered.
func lookUp[R any](t table[*R], keys *sync.Pool, fill func(key *R)) (*R, bool) {
	key, ok := keys.Get().(*R)
	if !ok {
		key = new(R)
	}
	defer keys.Put(key)
	fill(key)
	return t.get(key)
}

// setOrDelete stores the record if kept is true, and deletes it otherwise.
func setOrDelete[T any](kept bool, t table[T], record T) {
	if kept {
		t.set(record)
	} else {
		t.delete(record)
	}
}

// treeOf returns the concrete B-tree. Calls with a callback use it, since a call through the interface
// would move the callback to the heap.
func treeOf[T any](t table[T]) *btree.BTreeG[T] { return t.tree.(*btree.BTreeG[T]) }

func copyOf[T any](t table[T]) table[T] { return table[T]{tree: treeOf(t).IsoCopy()} }

// scan yields all records in order.
func scan[T any](t table[T]) iter.Seq[T] {
	return func(yield func(T) bool) { treeOf(t).Scan(yield) }
}

// scanFrom yields the records that are not less than the key.
func scanFrom[T any](t table[T], key T) iter.Seq[T] {
	return func(yield func(T) bool) { treeOf(t).Ascend(key, yield) }
}

// ascend calls goOn for each record from key on, in order, until it returns false.
func ascend[T any](t table[T], key T, goOn func(T) bool) { treeOf(t).Ascend(key, goOn) }

// lastAtOrBefore returns the greatest record that is not greater than the key.
func lastAtOrBefore[T any](t table[T], key T) (last T, ok bool) {
	treeOf(t).Descend(key, func(record T) bool {
		last, ok = record, true
		return false
	})
	return last, ok
}
