package topology

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/tidwall/btree"
)

// Pairs is a set of unordered pairs of groups. Each pair is stored in both orders, so that the pairs of
// one group are adjacent in the tree. Views and graphs share the set, so it must not be changed once
// they have it.
type Pairs struct {
	tree *btree.BTreeG[pair]
}

type pair struct{ group, peer string }

// NewPairs returns an empty set.
func NewPairs() Pairs {
	less := func(a, b pair) bool {
		return cmp.Or(strings.Compare(a.group, b.group), strings.Compare(a.peer, b.peer)) < 0
	}
	return Pairs{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

// Copy returns a copy of the set that may be changed, in O(1). The set itself must not be changed afterwards.
func (p Pairs) Copy() Pairs { return Pairs{copyOfFrozen(p.tree)} }

// copyOfFrozen returns a copy of a tree that never changes again. Unlike IsoCopy it does not write to
// the tree, so several goroutines may copy one graph at once.
func copyOfFrozen[T any](tree *btree.BTreeG[T]) *btree.BTreeG[T] {
	header := *tree
	return header.IsoCopy()
}

// Len returns twice the number of pairs, since each is stored in both orders.
func (p Pairs) Len() int { return p.tree.Len() }

// All yields each pair in both orders, sorted.
func (p Pairs) All() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		p.tree.Scan(func(found pair) bool { return yield(found.group, found.peer) })
	}
}

// Has reports whether the pair is in the set.
func (p Pairs) Has(a, b string) bool {
	_, ok := p.tree.Get(pair{group: a, peer: b})
	return ok
}

// Of yields the groups that are paired with a group, in order.
func (p Pairs) Of(group string) iter.Seq[string] {
	return func(yield func(string) bool) {
		p.tree.Ascend(pair{group: group}, func(found pair) bool {
			return found.group == group && yield(found.peer)
		})
	}
}

// Put adds a pair to the set if in is true, and removes it otherwise.
func (p Pairs) Put(a, b string, in bool) {
	for _, key := range []pair{{group: a, peer: b}, {group: b, peer: a}} {
		if in {
			p.tree.Set(key)
		} else {
			p.tree.Delete(key)
		}
	}
}

// hasPairAmong reports whether any two of the groups form a pair in the set. Its cost is quadratic in
// the number of groups.
func (p Pairs) hasPairAmong(groups []string) bool {
	for i, a := range groups {
		if slices.ContainsFunc(groups[:i], func(b string) bool { return p.Has(a, b) }) {
			return true
		}
	}
	return false
}
