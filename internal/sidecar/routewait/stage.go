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
	// maxWait bounds a wait and a query. It covers the power loss of a leader.
	maxWait = 5 * time.Second
	// drainLimit is how long a stopping hub lets the last waits run.
	drainLimit = time.Second
	// stopTime is how long nothing waits after that. A hub may step aside and then run on.
	stopTime = 90 * time.Second
)

// Node is what is known of the sidecar's node. Its methods must not block.
type Node interface {
	// Lacks reports whether the node neither has a route of a name nor announces it.
	Lacks(fsm.Name) bool
	// HasPeers reports whether it may also reach names through other nodes of its group.
	HasPeers() bool
}

// Stage serves all links of a sidecar. It delays nothing until it has a node, and Serve runs. Create it with New.
type Stage struct {
	// seed is random, so that nobody can choose names with equal hashes.
	seed maphash.Seed
	// asked holds a token when a query may have to be sent.
	asked chan struct{}

	// mu is taken after the lock of a connection, and is never held during a write.
	mu   sync.Mutex
	node Node
	// serving counts the calls of Serve, and servedAt is when the last one ended.
	serving  int
	servedAt time.Time
	// stoppingAt is when Drain last ended.
	stoppingAt time.Time

	lastID  uint64
	queries map[uint64]*query
	// newNames has the open query about each name, by its hash.
	newNames map[uint64]*query
	// closing has the open queries about the channels and instances that have ended last, by hashOfService.
	closing map[uint64][]*query
	// unasked has the names that are new although no query is open, by their hashes, each with the time until then.
	unasked map[uint64]time.Time
	// unrouted has the hashes of the names that the node still lacked when their query ended.
	unrouted map[uint64]bool
	callers  callers

	waits       map[exchange]*wait
	invitations map[member]*invitation
	counts      Counts
}

// Counts are of messages, since the start.
type Counts struct {
	// Waits have been delayed, and Expired are those among them that have gone on without a confirmation.
	Waits, Expired uint64
	// Skipped would have waited, but found no room.
	Skipped uint64
}

// New returns a stage without a node.
func New() *Stage {
	return &Stage{
		seed: maphash.MakeSeed(), asked: make(chan struct{}, 1), lastID: rand.Uint64(),
		queries: map[uint64]*query{}, newNames: map[uint64]*query{}, unasked: map[uint64]time.Time{}, unrouted: map[uint64]bool{},
		closing: map[uint64][]*query{}, waits: map[exchange]*wait{}, invitations: map[member]*invitation{},
	}
}

// Reset releases all messages, and delays none until Serve runs. The node is nil while the sidecar has none.
func (s *Stage) Reset(node Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endQueries()
	s.node, s.servedAt, s.stoppingAt = node, time.Time{}, time.Time{}
	clear(s.unrouted)
}

// Drain is for a hub that is about to stop. It gives the present waits a moment, and then releases all messages.
// It reports whether any has waited.
func (s *Stage) Drain(ctx context.Context) (hasWaited bool) {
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
	s.stoppingAt = time.Now()
	return hasWaited
}

// Counts never waits for a link.
func (s *Stage) Counts() Counts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counts
}

// isOn reports whether a confirmation can come. That still holds while the sidecar moves to another replica.
func (s *Stage) isOn() bool {
	return s.node != nil && (s.serving > 0 || time.Since(s.servedAt) < maxWait) && time.Since(s.stoppingAt) >= stopTime
}

func (s *Stage) hash(name fsm.Name) uint64 { return maphash.Comparable(s.seed, name) }
