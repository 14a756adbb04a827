package channels

import (
	"hash/maphash"

	"github.com/slim-cp/slim-cp/fsm"
)

// generationSize bounds the memory for ended channels to about 2 MB.
const generationSize = 50_000

// recent is a set of the names that were added or asked about last: at least generationSize, and at
// most twice as many. Drivers keep asking about the routes that their nodes hold, so an ended channel
// is remembered while it has any.
type recent struct {
	seed       maphash.Seed // It is random, so that nobody can choose two names with one hash.
	young, old map[uint64]struct{}
}

func newRecent() *recent { return &recent{seed: maphash.MakeSeed(), young: map[uint64]struct{}{}} }

func (r *recent) add(name fsm.Name) {
	if len(r.young) >= generationSize {
		r.young, r.old = map[uint64]struct{}{}, r.young
	}
	r.young[maphash.Comparable(r.seed, name)] = struct{}{}
}

func (r *recent) has(name fsm.Name) bool {
	hash := maphash.Comparable(r.seed, name)
	if _, young := r.young[hash]; young {
		return true
	}
	_, old := r.old[hash]
	if old {
		r.add(name)
	}
	return old
}

func (r *recent) remove(name fsm.Name) {
	hash := maphash.Comparable(r.seed, name)
	delete(r.young, hash)
	delete(r.old, hash)
}
