package channels

import (
	"hash/maphash"

	"github.com/slim-cp/slim-cp/fsm"
)

// minRememberedNames is how many ended channels are remembered at least. Twice as many, the most, take
// about 2 MB.
const minRememberedNames = 50_000

// recentNames is a set of the names that were last added or looked up: at least minRememberedNames, and at
// most twice as many. Drivers keep looking up the names of their nodes' routes, so an ended channel is
// remembered while it has any route.
type recentNames struct {
	seed                     maphash.Seed // random, so that nobody can choose two names with one hash
	newerHashes, olderHashes map[uint64]struct{}
}

func newRecentNames() *recentNames {
	return &recentNames{seed: maphash.MakeSeed(), newerHashes: map[uint64]struct{}{}}
}

func (r *recentNames) add(name fsm.Name) {
	if len(r.newerHashes) >= minRememberedNames {
		r.newerHashes, r.olderHashes = map[uint64]struct{}{}, r.newerHashes
	}
	r.newerHashes[maphash.Comparable(r.seed, name)] = struct{}{}
}

func (r *recentNames) has(name fsm.Name) bool {
	hash := maphash.Comparable(r.seed, name)
	if _, young := r.newerHashes[hash]; young {
		return true
	}
	_, old := r.olderHashes[hash]
	if old {
		r.add(name)
	}
	return old
}

func (r *recentNames) remove(name fsm.Name) {
	hash := maphash.Comparable(r.seed, name)
	delete(r.newerHashes, hash)
	delete(r.olderHashes, hash)
}
