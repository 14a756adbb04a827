package routewait

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// A client that returns with its id may call while the node still has its old route. Its request then does not wait,
// and the deletion that is on its way would take the route from the replies. So the route of a name that has just
// called stays until the leader asks again, which it does only if the name has not returned (protocol H15).

const (
	// callMemory is how long after a request its sender's route is kept. It outlasts the way of an announcement into
	// the log, and that of a deletion back.
	callMemory = time.Second
	// maxCallers bounds the senders of one generation of callers. The routes of further ones are not kept.
	maxCallers = 1 << 14
)

// callers has the time of each name's last request, by the name's hash. It forgets a whole generation at once, so a
// request needs no timer.
type callers struct {
	recent, older map[uint64]time.Time
	// since is when the recent generation began.
	since time.Time
}

func (c *callers) add(hash uint64) {
	now := time.Now()
	if now.Sub(c.since) >= callMemory {
		c.recent, c.older, c.since = map[uint64]time.Time{}, c.recent, now
	}
	if len(c.recent) < maxCallers {
		c.recent[hash] = now
	}
}

// take reports whether a name has called within callMemory, and forgets that call.
func (c *callers) take(hash uint64) bool {
	hasCalled := time.Since(c.recent[hash]) < callMemory || time.Since(c.older[hash]) < callMemory
	delete(c.recent, hash)
	delete(c.older, hash)
	return hasCalled
}

// KeepsRoute reports whether the node should keep the route of a withdrawn name for now. It must be called before the
// node gets the deletion. In either case the name is new from now on.
func (s *Stage) KeepsRoute(wire *dataplanepb.Name) bool {
	name, err := fsm.ParseName(wire)
	if err != nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isOn() {
		return false
	}
	hash := s.hash(name)
	if q := s.newNames[hash]; q != nil && len(q.waits) == 0 {
		s.endQuery(q.wire.GetId(), false) // Its answer may be under way, and is about the old routes.
	}
	s.markNew([]uint64{hash})
	if !s.callers.take(hash) {
		return false
	}
	// If the name does not return, its route would take sessions from the other instances of its service.
	s.askAboutEnd(name, name)
	return true
}
