package reconciler

import (
	"hash/maphash"
	"slices"
	"sync"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
)

// nameSums holds a sum of hashes for each class of names. Sweeps share them, so that the
// names are visited once and not once for each gateway.
type nameSums struct {
	seed maphash.Seed // random, so that no node can choose names with equal sums

	// mu guards the following fields. It may be taken while a driver's lock is held.
	mu        sync.Mutex
	changedAt uint64     // the leadership's, when the sums were last asked for
	classes   []classSum // nil until they are asked for twice without a change
}

// classSum stands for the names of a class.
type classSum struct {
	newest *fsm.NameRecord
	sum    uint64
	// shared are those with several announcers. No sum shows whether their routes are pinned.
	shared []*fsm.NameRecord
}

func (s *nameSums) hash(name fsm.NameKey) uint64 { return maphash.Comparable(s.seed, name) }

// classSums returns the sums of a view that the drivers were given. Callers must not change them.
// It is false for the first caller after a change: while names keep changing, sums would cost
// more than they save.
func (l *leadership) classSums(view *fsm.View) ([]classSum, bool) {
	s := &l.sums
	s.mu.Lock()
	defer s.mu.Unlock()
	switch changedAt := l.changedAt.Load(); {
	case changedAt > view.Index():
		return nil, false
	case changedAt != s.changedAt:
		s.changedAt, s.classes = changedAt, nil
		return nil, false
	case s.classes != nil:
		return s.classes, true
	}
	for _, class := range view.NameClasses() {
		summed := classSum{newest: class.Records[len(class.Records)-1]}
		for _, record := range class.Records {
			summed.sum += s.hash(record.Key)
			if len(record.Announcers) > 1 {
				summed.shared = append(summed.shared, record)
			}
		}
		s.classes = append(s.classes, summed)
	}
	return s.classes, true
}

// settledBySums reports whether the node holds exactly the routes that it should, and if so whether
// it has yet to confirm one of them. The first is false too when there are no sums.
func (d *routeDriver) settledBySums(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks) (settled, unconfirmed bool) {
	classes, ok := d.l.classSums(view)
	if !ok {
		return false, false
	}
	balance := map[string]uint64{} // by link id
	for _, class := range classes {
		for _, link := range forwarding.Links(class.newest) {
			unconfirmed = unconfirmed || view.RouteRevision(link, node.ID, class.newest) > node.Acked
			balance[link.ID] += class.sum
			if slices.ContainsFunc(class.shared, func(record *fsm.NameRecord) bool { return d.lacksPin(view, link, record) }) {
				return false, false
			}
		}
	}
	for id, held := range d.mirror.Links() {
		if held.Duplicate {
			return false, false
		}
		balance[id] -= d.heldSum(id, held)
	}
	for _, rest := range balance {
		if rest != 0 {
			return false, false
		}
	}
	return true, unconfirmed
}

// heldSum returns the sum of the names that the node routes over a link. When a hub restarts, each link that
// comes back has every site compare its routes. Thanks to this sum, that costs a site the classes of names,
// and not the names.
func (d *routeDriver) heldSum(linkID string, held *mirror.Link) uint64 {
	sum, known := d.heldSums[linkID]
	if known {
		return sum
	}
	for name := range held.Routes {
		sum += d.l.sums.hash(name)
	}
	if d.heldSums == nil {
		d.heldSums = map[string]uint64{}
	}
	d.heldSums[linkID] = sum
	return sum
}
