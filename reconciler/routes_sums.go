package reconciler

import (
	"hash/maphash"
	"slices"
	"sync"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
)

// checksumCache has a checksum for each class of names, that is, names with the same paths. The drivers
// share it when they verify their routes, so that the names are visited once and not once for each
// gateway.
type checksumCache struct {
	seed maphash.Seed // random, so that no node can choose names with equal checksums

	// mu guards the following fields. It may be taken while a driver's lock is held.
	mu                 sync.Mutex
	routingChangeIndex uint64          // leadership.routingChangeIndex when the checksums were last requested
	classes            []classChecksum // nil until the checksums are requested twice without a change of the state in between
}

// classChecksum has the sum of the hashes of the names in one class, which all take the same paths.
type classChecksum struct {
	newestRecord *fsm.NameRecord
	checksum     uint64
	// multiAnnouncerNames are the class's names with several announcers. They are checked one by one,
	// since a checksum does not show whether their routes are pinned.
	multiAnnouncerNames []*fsm.NameRecord
}

func (s *checksumCache) hash(name fsm.NameKey) uint64 { return maphash.Comparable(s.seed, name) }

// classChecksums returns the checksum of each class of names in a view that the drivers were given.
// Callers must not change them. It returns false to the first caller after a change: while names keep
// changing, checksums would cost more than they save.
func (l *leadership) classChecksums(view *fsm.View) ([]classChecksum, bool) {
	s := &l.nameChecksums
	s.mu.Lock()
	defer s.mu.Unlock()
	switch changedAt := l.routingChangeIndex.Load(); {
	case changedAt > view.Index():
		return nil, false
	case changedAt != s.routingChangeIndex:
		s.routingChangeIndex, s.classes = changedAt, nil
		return nil, false
	case s.classes != nil:
		return s.classes, true
	}
	for _, class := range view.NameClasses() {
		summed := classChecksum{newestRecord: class.Records[len(class.Records)-1]}
		for _, record := range class.Records {
			summed.checksum += s.hash(record.Key)
			if len(record.Announcers) > 1 {
				summed.multiAnnouncerNames = append(summed.multiAnnouncerNames, record)
			}
		}
		s.classes = append(s.classes, summed)
	}
	return s.classes, true
}

// routesMatchByChecksum reports whether checksums show that the node has exactly its desired routes,
// and if so whether one of them has yet to be confirmed in the log. matches is also false if no
// checksums are available.
func (d *routeDriver) routesMatchByChecksum(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks) (matches, unconfirmed bool) {
	classes, ok := d.l.classChecksums(view)
	if !ok {
		return false, false
	}
	nodePins := d.pinsAt(view)
	if nodePins.HasPinToRenew() {
		return false, false
	}
	balance := map[string]uint64{} // the desired minus the installed checksum, by link id
	for _, class := range classes {
		for _, link := range forwarding.Links(class.newestRecord) {
			unconfirmed = unconfirmed || view.RouteRevision(link, node.ID, class.newestRecord) > node.Acked
			balance[link.ID] += class.checksum
			needsOtherText := func(record *fsm.NameRecord) bool { return nodePins.NeedsOtherText(link, record) }
			if slices.ContainsFunc(class.multiAnnouncerNames, needsOtherText) {
				return false, false
			}
		}
	}
	for id, installed := range d.mirror.Links() {
		if installed.HasTwoConnections {
			return false, false
		}
		balance[id] -= d.installedChecksum(id, installed)
	}
	for _, rest := range balance {
		if rest != 0 {
			return false, false
		}
	}
	return true, unconfirmed
}

// installedChecksum returns the sum of the hashes of the names that the node routes over a link. It is
// cached, because each link that comes back after a hub's restart makes every site compare its routes.
// That then costs a site one step for each class of names, and not for each name.
func (d *routeDriver) installedChecksum(linkID string, installed *mirror.Link) uint64 {
	sum, known := d.routeChecksumByLink[linkID]
	if known {
		return sum
	}
	for name := range installed.Routes {
		sum += d.l.nameChecksums.hash(name)
	}
	if d.routeChecksumByLink == nil {
		d.routeChecksumByLink = map[string]uint64{}
	}
	d.routeChecksumByLink[linkID] = sum
	return sum
}
