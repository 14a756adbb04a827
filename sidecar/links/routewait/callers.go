package routewait

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// A client that restarts with the same id may send a request while the node still has its old route.
// The request is then not delayed, and the pending deletion would remove the route that the replies
// need. So the route of a name that has just sent a request stays until the leader repeats the
// deletion, which it does only if the name has not returned (protocol H15).

const (
	// recentCallWindow is how long the route to a client is kept after it has requested a session. It
	// is longer than the client's announcement takes to reach the log, plus the time that a route
	// deletion takes to get here.
	recentCallWindow = time.Second
	// maxCallers bounds the names that recentCallers records in one recentCallWindow. The routes of
	// further names are deleted as commanded.
	maxCallers = 1 << 14
)

// recentCallers has the time of each name's last request, by the name's hash. It has two generations
// and drops a whole one at once, so a request needs no timer.
type recentCallers struct {
	recent, older map[uint64]time.Time
	// rotatedAt is when the recent generation began.
	rotatedAt time.Time
}

func (c *recentCallers) add(hash uint64) {
	now := time.Now()
	if now.Sub(c.rotatedAt) >= recentCallWindow {
		c.recent, c.older, c.rotatedAt = map[uint64]time.Time{}, c.recent, now
	}
	if len(c.recent) < maxCallers {
		c.recent[hash] = now
	}
}

// takeRecentCall reports whether a name has sent a request within recentCallWindow, and forgets that request.
func (c *recentCallers) takeRecentCall(hash uint64) bool {
	hasCalled := time.Since(c.recent[hash]) < recentCallWindow || time.Since(c.older[hash]) < recentCallWindow
	delete(c.recent, hash)
	delete(c.older, hash)
	return hasCalled
}

// KeepsRoute reports whether the node should keep the route of a withdrawn name for now, since that
// name has just requested a session. Call it before the node gets the deletion. Whatever the result,
// the name's requests during the next lazyQueryWindow wait for its routes.
func (s *Delayer) KeepsRoute(wire *dataplanepb.Name) bool {
	name, err := fsm.ParseName(wire)
	if err != nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isActive() {
		return false
	}
	hash := s.hash(name)
	if q := s.queryByNameHash[hash]; q != nil && len(q.waitingMessages) == 0 {
		s.endQuery(q.encoded.GetId(), false) // Drop the open query: its answer may already be in flight, and would confirm the old routes.
	}
	s.markLazilyQueried([]fsm.Name{name}, func(fsm.Name) bool { return true }) // The node is about to lose the route.
	if !s.callers.takeRecentCall(hash) {
		return false
	}
	// Delay requests to the name's service meanwhile: if the name does not return, its kept route would
	// draw sessions away from the other instances.
	s.openRemovalQuery(name, name)
	return true
}
