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
	// announcementLimit is as long as a sidecar waits.
	announcementLimit = 5 * time.Second
	// routesLimit counts from the announcement. It outlasts a long route list, during which a node takes no command.
	routesLimit = 3 * time.Second
	// sharingTime is how long a query may rely on what another has seen of the same announcement.
	sharingTime = 500 * time.Millisecond
	// maxAskerBytes and maxBytes bound the open queries of one sidecar, and of all. Further ones are given up.
	maxAskerBytes, maxBytes = 1 << 20, 16 << 20
	// restPerQuery is some twenty times what a pass spends on a query that has to wait on. So thousands of
	// queries take little of the CPU time that their routes need. A rest below minRest is left out.
	restPerQuery, minRest = 40 * time.Microsecond, time.Millisecond
)

// Options are what a Tracker needs.
type Options struct {
	// View returns the state that the drivers compare with.
	View func() *fsm.View
	// Awaits reports whether a node has yet to set a route. It may take a driver's lock.
	Awaits func(view *fsm.View, nodeID string, link *fsm.Link, record *fsm.NameRecord) bool
	// CanDelete reports whether a node has a route of a name that it has not refused to delete.
	CanDelete func(nodeID string, name fsm.NameKey) bool
	// Answer must not block.
	Answer func(Asker, *slimcppb.RouteAnswers)
	Logger hclog.Logger
}

// Tracker has the open queries of one leadership. None of its methods but Run blocks. Create it with New.
type Tracker struct {
	options Options
	wake    chan struct{}
	// shared is for the goroutine of Run.
	shared      map[*fsm.NameRecord]*progress
	sharedSince time.Time

	// mu may be taken while a driver's lock is held.
	mu      sync.Mutex
	open    map[key]*query
	bytes   int
	bytesOf map[Asker]int
	// watched has the ids of the nodes that queries wait for, and late those of the nodes that nobody waits for.
	watched, late map[string]bool
}

// New returns a tracker that answers nothing until Run.
func New(options Options) *Tracker {
	return &Tracker{
		options: options, wake: make(chan struct{}, 1),
		open: map[key]*query{}, bytesOf: map[Asker]int{}, watched: map[string]bool{}, late: map[string]bool{},
	}
}

// Ask takes the queries of a sidecar.
func (t *Tracker) Ask(nodeID string, session fsm.SessionName, queries []*slimcppb.RouteQuery) {
	from := Asker{nodeID, session}
	var refused []uint64
	for _, asked := range queries {
		if q := parse(from, asked); q == nil || !t.add(q) {
			refused = append(refused, asked.GetId())
		}
	}
	sleep.Wake(t.wake)
	if len(refused) > 0 {
		t.options.Answer(from, &slimcppb.RouteAnswers{GivenUp: refused})
	}
}

// add reports whether the query is open now.
func (t *Tracker) add(q *query) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open[q.key] != nil {
		return true
	}
	if t.bytes+q.bytes > maxBytes || t.bytesOf[q.Asker]+q.bytes > maxAskerBytes {
		return false
	}
	t.open[q.key] = q
	t.bytes += q.bytes
	t.bytesOf[q.Asker] += q.bytes
	return true
}

func (t *Tracker) remove(q *query) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.open, q.key)
	t.bytes -= q.bytes
	if t.bytesOf[q.Asker] -= q.bytes; t.bytesOf[q.Asker] == 0 {
		delete(t.bytesOf, q.Asker)
	}
}

// Follow takes the changes that have led to the drivers' new view.
func (t *Tracker) Follow(changes fsm.Changes, view *fsm.View) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range changes.Nodes {
		if t.late[id] {
			if _, known := view.Node(id); !known {
				delete(t.late, id)
			}
		}
	}
	if len(t.open) > 0 {
		sleep.Wake(t.wake)
	}
}

// OnAnswer says that more may be known of a node's routes once its driver's lock is free.
func (t *Tracker) OnAnswer(nodeID string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.watched[nodeID] {
		sleep.Wake(t.wake)
	}
}

// OnCaughtUp says that a node has all routes of a batch.
func (t *Tracker) OnCaughtUp(nodeID string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.late, nodeID)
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
		waiting := t.answer(t.beginPass())
		if deadline = nil; len(waiting) > 0 {
			first := slices.MinFunc(waiting, func(a, b *query) int { return a.deadline.Compare(b.deadline) })
			deadline = time.After(time.Until(first.deadline))
		}
		if rest := time.Duration(len(waiting)) * restPerQuery; rest >= minRest {
			sleep.For(ctx, rest)
		}
	}
}

func (t *Tracker) beginPass() []*query {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.watched)
	return slices.Collect(maps.Values(t.open))
}

// watch has a node's next answer begin a pass, and reports false for a node that is late.
func (t *Tracker) watch(nodeID string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.watched[nodeID] = !t.late[nodeID]
	return t.watched[nodeID]
}

func (t *Tracker) markLate(nodeID string) {
	t.options.Logger.Info("new clients do not wait for a node until it has caught up with its routes", "node", nodeID)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.late[nodeID] = true
	sleep.Wake(t.wake) // Other queries may wait for it too.
}
