package reconciler

import (
	"hash/maphash"
	"sync"

	"github.com/slim-cp/slim-cp/fsm"
)

// nameSums holds a sum of hashes for each class of names. Sweeps share them, so that the
// names are visited once for each change and not once for each gateway.
type nameSums struct {
	seed maphash.Seed // random, so that no node can choose names with equal sums

	// mu guards the following fields. It may be taken while a driver's lock is held.
	mu      sync.Mutex
	index   uint64 // of the view that was summed
	classes []classSum
}

// classSum stands for the names of a class.
type classSum struct {
	newest *fsm.NameRecord
	sum    uint64
}

func (s *nameSums) hash(name fsm.NameKey) uint64 { return maphash.Comparable(s.seed, name) }

// classSums returns the sums of a view that the drivers were given. Callers must not change them.
func (l *leadership) classSums(view *fsm.View) []classSum {
	s := &l.sums
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.classes != nil && l.changedAt.Load() <= min(s.index, view.Index()) {
		return s.classes // no change lies between the two views
	}
	s.index, s.classes = view.Index(), nil
	for _, class := range view.NameClasses() {
		summed := classSum{newest: class.Records[len(class.Records)-1]}
		for _, record := range class.Records {
			summed.sum += s.hash(record.Key)
		}
		s.classes = append(s.classes, summed)
	}
	return s.classes
}

// settledBySums reports whether the node holds exactly the routes that it should, and has
// confirmed each of them.
func (d *driver) settledBySums(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks) bool {
	balance := map[string]uint64{} // by link id
	for _, class := range d.l.classSums(view) {
		for _, link := range forwarding.Links(class.newest) {
			if view.RouteRevision(link, node.ID, class.newest) > node.Acked {
				return false
			}
			balance[link.ID] += class.sum
		}
	}
	for id, held := range d.mirror.links {
		var sum uint64
		for name := range held.routes {
			sum += d.l.sums.hash(name)
		}
		balance[id] -= sum
	}
	for _, rest := range balance {
		if rest != 0 {
			return false
		}
	}
	return true
}
