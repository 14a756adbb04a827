package routequery

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// announcementTimeout is how long a query waits for its name to be announced. A sidecar waits as long.
	announcementTimeout = 5 * time.Second
	// routesTimeout is how long a query waits for a name's routes after its announcement. It is longer
	// than a node takes for a long route list, during which it takes no command.
	routesTimeout = 3 * time.Second
	// progressSharingTime is how long a query may reuse the progress of another query about the same announcement.
	progressSharingTime = 500 * time.Millisecond
	// maxRequesterBytes bounds the memory of one sidecar's open queries, and maxBytes that of all
	// sidecars. A further query is answered at once as given up.
	maxRequesterBytes, maxBytes = 1 << 20, 16 << 20
	// sleepPerQuery is what each waiting query adds to the sleep between two checks of all queries. It
	// is some twenty times what checking one query takes, so thousands of queries leave the CPU to the
	// drivers that set their routes. A sleep below minSleep is skipped.
	sleepPerQuery, minSleep = 40 * time.Microsecond, time.Millisecond
)

// Options are what a Tracker needs.
type Options struct {
	// View returns the state that the drivers compare with.
	View func() *fsm.View
	// AwaitsRoute reports whether a node has yet to set a route. It may take a driver's lock.
	AwaitsRoute func(view *fsm.View, nodeID string, link *fsm.Link, record *fsm.NameRecord) bool
	// HasDeletableRoute reports whether a node has a route of a name that it has not refused to delete.
	HasDeletableRoute func(nodeID string, name fsm.NameKey) bool
	// Answer sends a sidecar the outcomes of its queries. It must not block.
	Answer func(Requester, *slimcppb.RouteAnswers)
	Logger hclog.Logger
}

// Tracker answers the sidecars' queries whether the routes of a name are set, for one leadership. None
// of its methods but Run blocks. Create it with New.
type Tracker struct {
	options Options
	wake    chan struct{}
	// sharedProgress has, for each announced name, the routes that are still to be checked, so that
	// queries about it share that work. It was last reset at sharedProgressSince. Only the goroutine of
	// Run uses it.
	sharedProgress      map[*fsm.NameRecord]*routeProgress
	sharedProgressSince time.Time

	// mu guards the following fields. It may be taken while a driver's lock is held.
	mu               sync.Mutex
	openQueries      map[queryKey]*query
	openQueryBytes   int
	bytesByRequester map[Requester]int
	// awaitedNodes has the ids of the nodes that queries wait for. lateNodes has those that have let a
	// query time out, and are not waited for until they have caught up.
	awaitedNodes, lateNodes map[string]bool
}

// New returns a tracker that answers nothing until Run.
func New(options Options) *Tracker {
	return &Tracker{
		options: options, wake: make(chan struct{}, 1),
		openQueries: map[queryKey]*query{}, bytesByRequester: map[Requester]int{}, awaitedNodes: map[string]bool{}, lateNodes: map[string]bool{},
	}
}

// Submit opens the queries of a sidecar. It gives up at once those that are malformed or exceed a bound.
func (t *Tracker) Submit(nodeID string, session fsm.SessionName, queries []*slimcppb.RouteQuery) {
	from := Requester{nodeID, session}
	var refused []uint64
	for _, request := range queries {
		if q := parseQuery(from, request); q == nil || !t.add(q) {
			refused = append(refused, request.GetId())
		}
	}
	sleep.Wake(t.wake)
	if len(refused) > 0 {
		t.options.Answer(from, &slimcppb.RouteAnswers{GivenUp: refused})
	}
}

// add opens a query unless that would exceed a bound, and reports whether the query is open.
func (t *Tracker) add(q *query) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.openQueries[q.queryKey] != nil {
		return true
	}
	if t.openQueryBytes+q.bytes > maxBytes || t.bytesByRequester[q.Requester]+q.bytes > maxRequesterBytes {
		return false
	}
	t.openQueries[q.queryKey] = q
	t.openQueryBytes += q.bytes
	t.bytesByRequester[q.Requester] += q.bytes
	return true
}

func (t *Tracker) remove(q *query) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.openQueries, q.queryKey)
	t.openQueryBytes -= q.bytes
	if t.bytesByRequester[q.Requester] -= q.bytes; t.bytesByRequester[q.Requester] == 0 {
		delete(t.bytesByRequester, q.Requester)
	}
}

// Follow has the open queries checked again after a change of the state, and forgets the late nodes
// that the state no longer has.
func (t *Tracker) Follow(changes fsm.Changes, view *fsm.View) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range changes.Nodes {
		if t.lateNodes[id] {
			if _, known := view.Node(id); !known {
				delete(t.lateNodes, id)
			}
		}
	}
	if len(t.openQueries) > 0 {
		sleep.Wake(t.wake)
	}
}

// OnNodeAnswered has the open queries checked again if one waits for a node that has just answered its
// driver. That check sees the node's new routes once the driver's lock is free.
func (t *Tracker) OnNodeAnswered(nodeID string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.awaitedNodes[nodeID] {
		sleep.Wake(t.wake)
	}
}

// OnCaughtUp records that a node has all routes of its driver's last batch, so that queries wait for it again.
func (t *Tracker) OnCaughtUp(nodeID string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.lateNodes, nodeID)
}

// Run answers queries until the context ends.
func (t *Tracker) Run(ctx context.Context) {
	var deadline <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.wake:
		case <-deadline:
		}
		waiting := t.answerDecidedQueries(t.beginPass())
		if deadline = nil; len(waiting) > 0 {
			first := slices.MinFunc(waiting, func(a, b *query) int { return a.deadline.Compare(b.deadline) })
			deadline = time.After(time.Until(first.deadline))
		}
		if delay := time.Duration(len(waiting)) * sleepPerQuery; delay >= minSleep {
			sleep.For(ctx, delay)
		}
	}
}

func (t *Tracker) beginPass() []*query {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.awaitedNodes)
	return slices.Collect(maps.Values(t.openQueries))
}

// watchNode makes a node's next answer trigger a check of the open queries. It returns false for a node
// that is not waited for, because it has let a query time out.
func (t *Tracker) watchNode(nodeID string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.awaitedNodes[nodeID] = !t.lateNodes[nodeID]
	return t.awaitedNodes[nodeID]
}

func (t *Tracker) markLate(nodeID string) {
	t.options.Logger.Info("new clients do not wait for a node until it has caught up with its routes", "node", nodeID)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lateNodes[nodeID] = true
	sleep.Wake(t.wake) // Check all queries again, since others may wait for this node too.
}
