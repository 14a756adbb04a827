package routewait

import (
	"context"
	"hash/maphash"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

const (
	// maxWait bounds how long a message is delayed, and how long a query to the leader stays open. It
	// is long enough for an election after the leader loses power.
	maxWait = 5 * time.Second
	// drainLimit is how long a stopping hub lets its delayed messages go on waiting for the leader to
	// confirm their routes.
	drainLimit = time.Second
	// disabledAfterDrain is how long no message is delayed after Drain. It is finite, since a hub may
	// step aside and then keep running.
	disabledAfterDrain = 90 * time.Second
)

// Node gives the Delayer a view of the sidecar's node. Its methods must not block.
type Node interface {
	// LacksName reports whether the node neither has a route for a name nor announces it.
	LacksName(fsm.Name) bool
	// HasPeers reports whether the node may also reach names through other nodes of its group.
	HasPeers() bool
}

// Delayer delays the first messages of a session, on all accepted links of a sidecar, until their
// routes are set. It delays nothing until it has a node and SendQueries runs. Create it with New.
type Delayer struct {
	// seed seeds the hashes of names. It is random, so that nobody can choose names whose hashes collide.
	seed maphash.Seed
	// queryOpened is signalled when a query may have to be sent.
	queryOpened chan struct{}

	// mu is locked after conn.mu, and is never held during a write.
	mu   sync.Mutex
	node Node
	// activeSenders counts the running calls of SendQueries. sendersChangedAt is when one last began or ended.
	activeSenders    int
	sendersChangedAt time.Time
	// drainedAt is when Drain last returned.
	drainedAt time.Time

	lastQueryID uint64
	queries     map[uint64]*query
	// queryByNameHash maps the hash of a name to the open query about it.
	queryByNameHash map[uint64]*query
	// removalQueries has the open queries whether the routes of closed channels and ended instances are
	// gone, keyed by hashOfService.
	removalQueries map[uint64][]*query
	// lazyByNameHash has the names that may still lack routes, but about which the leader is queried
	// only if they send a request.
	lazyByNameHash map[uint64]lazyName
	// unroutedNameHashes has the names for which the node still had no route when the query about them
	// ended. Their messages are not delayed again.
	unroutedNameHashes map[uint64]bool
	callers            recentCallers

	delayedMessages map[exchangeKey]*delayedMessage
	invitations     map[member]*invitation
	counts          Counts
}

// Counts has message counters since the sidecar's start.
type Counts struct {
	// Delayed counts the delayed messages. Expired counts those among them that were released although
	// the leader had not confirmed their routes.
	Delayed, Expired uint64
	// Skipped counts the messages that were not delayed because a limit was reached.
	Skipped uint64
	// Echoes counts the messages of channels that were dropped on their way back to their sender.
	Echoes uint64
}

// New returns a Delayer. It delays nothing until Reset gives it a node.
func New() *Delayer {
	return &Delayer{
		seed: maphash.MakeSeed(), queryOpened: make(chan struct{}, 1), lastQueryID: rand.Uint64(),
		queries: map[uint64]*query{}, queryByNameHash: map[uint64]*query{}, lazyByNameHash: map[uint64]lazyName{},
		unroutedNameHashes: map[uint64]bool{}, removalQueries: map[uint64][]*query{},
		delayedMessages: map[exchangeKey]*delayedMessage{}, invitations: map[member]*invitation{},
	}
}

// Reset releases all delayed messages and sets the node, which is nil while the sidecar has none.
// Nothing is delayed until SendQueries runs.
func (s *Delayer) Reset(node Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endQueries()
	s.node, s.sendersChangedAt, s.drainedAt = node, time.Time{}, time.Time{}
	clear(s.unroutedNameHashes)
}

// Drain prepares for a hub's stop. It gives the delayed messages up to drainLimit, and then releases
// them all. It reports whether any was waiting.
func (s *Delayer) Drain(ctx context.Context) (hasWaited bool) {
	ctx, cancel := context.WithTimeout(ctx, drainLimit)
	defer cancel()
	s.mu.Lock()
	awaited := s.awaitedQueries()
	s.mu.Unlock()
	for _, q := range awaited {
		select {
		case <-q.ended:
		case <-ctx.Done():
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	hasWaited = len(awaited)+len(s.awaitedQueries()) > 0
	s.endQueries()
	s.drainedAt = time.Now()
	return hasWaited
}

// Counts returns the current counters. It never blocks on a link.
func (s *Delayer) Counts() Counts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counts
}

// isActive reports whether messages should be delayed, which is only while the leader can be queried
// about their routes. It stays true while the sidecar switches to another replica.
func (s *Delayer) isActive() bool {
	return s.node != nil && (s.activeSenders > 0 || time.Since(s.sendersChangedAt) < maxWait) && time.Since(s.drainedAt) >= disabledAfterDrain
}

func (s *Delayer) hash(name fsm.Name) uint64 { return maphash.Comparable(s.seed, name) }
