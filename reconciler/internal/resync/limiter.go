package resync

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// Route lists and full states are the most expensive requests, since each may have every name of the
// fleet. After a leader change all nodes are to be read, and after a hub's restart all get a full
// state. These limits keep them from crowding out other work, in the replicas and in the nodes.
const (
	// maxLists bounds how many nodes' lists their drivers read at once, however short the lists are.
	maxLists = 16
	// After slowAfter a request stops counting against the main budget, since its node may be behind a
	// slow network or have fallen silent. Slow requests have a second budget of the same size, and
	// there are maxSlowLists of them at most.
	slowAfter    = 2 * time.Second
	maxSlowLists = 64
)

// PermitKey identifies the owner of a permit: the driver of a node in one session, and the kind of its request.
type PermitKey struct {
	NodeID  string
	Session fsm.SessionName
	// IsOnDemand is true for a full state, or for a list that an operator or a sibling has requested.
	// It is false for the lists that the driver reads by its own Schedule.
	IsOnDemand bool
	// IsRequestedList is true for a list that an operator or a sibling has requested, so that it does
	// not share the permit of a full state.
	IsRequestedList bool
}

// Rank orders the requests that wait for a permit. The lowest comes first.
type Rank uint8

const (
	rankBlockedGateway Rank = iota // a gateway that gets no route until its lists are read
	// RankOnDemand is the rank of full states, and of the lists that operators and siblings request.
	// Only the memory budget bounds them, not maxLists, so a small fleet dials at once.
	RankOnDemand
	rankGateway
	rankOther // a node without links, which has no routes that could wait for the read
	rankCount
)

// Rank returns the priority, in the limiter's queue, of the list read that the schedule wants.
func (s *Schedule) Rank(hasLinks bool) Rank {
	switch {
	case !hasLinks:
		return rankOther
	case s.BlocksCommands():
		return rankBlockedGateway
	default:
		return rankGateway
	}
}

// Limiter shares one budget of memory among all lists and full states under way (protocol C15). Drivers
// request a permit, and are woken when it is granted.
type Limiter struct {
	budgetBytes func() int
	wake        func(PermitKey)

	mu      sync.Mutex
	permits map[PermitKey]*permit
	// queues has the waiting permits by rank, oldest first. Entries that no longer wait, or have
	// changed their rank, are skipped.
	queues [rankCount][]*permit
	// activeLists counts the list reads that maxLists bounds. slowCount counts the requests of all
	// kinds that have moved to the budget for slow requests.
	activeLists, slowCount int
	activeBytes, slowBytes int
	// overtakingBytes is the part of activeBytes that belongs to requests which were granted ahead of a
	// larger, waiting one.
	overtakingBytes int
	// hugePermit belongs to the one request under way that is more than twice as large as the budget.
	// It is nil if there is none.
	hugePermit *permit
}

// permit is one request's share of the budget, from when it is queued until it is released.
type permit struct {
	key  PermitKey
	rank Rank
	requestSize
	state                 permitState
	overtookLargerRequest bool
	timer                 *time.Timer // runs while the permit is active
	// granted is closed when a caller of Await gets its permit. It is nil for a driver.
	granted chan struct{}
}

// requestSize is what a request is charged against the budget.
type requestSize struct {
	bytes int
	// isHuge is true if the request is more than twice as large as the budget, and so far larger than
	// what it is charged. Two such requests never run together.
	isHuge bool
}

type permitState int

const (
	permitWaiting permitState = iota
	permitActive              // The request is under way, or about to be sent.
	permitSlow
	permitYielded // The driver was busy when the permit was granted.
	permitReleased
)

// NewLimiter returns an empty limiter. budget returns the memory budget in bytes, and wake is called
// when a waiting permit is granted. Neither may block.
func NewLimiter(budget func() int, wake func(PermitKey)) *Limiter {
	return &Limiter{budgetBytes: budget, wake: wake, permits: map[PermitKey]*permit{}}
}

// Acquire reports whether the driver may make a request of about that size now. If not, the driver is
// woken later, and has to call Acquire again. It returns its permit by Release.
func (l *Limiter) Acquire(reader PermitKey, rank Rank, bytes int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	p, ok := l.permits[reader]
	wanted := l.chargedSize(bytes)
	if ok && p.state == permitActive && l.hasOutgrownPermit(p, wanted) {
		l.free(p, permitYielded)
	}
	switch {
	case !ok:
		p = &permit{key: reader, rank: rank}
		l.permits[reader] = p
		l.enqueue(p)
	case p.state == permitYielded:
		p = &permit{key: reader, rank: rank}
		l.permits[reader] = p
		l.queues[rank] = slices.Insert(l.queues[rank], 0, p)
	case p.state == permitWaiting && rank < p.rank:
		p.rank = rank
		l.enqueue(p)
	}
	switch p.state { // The request's size may have changed since the driver first queued.
	case permitWaiting:
		p.requestSize = wanted
	case permitActive:
		l.charge(p, -1)
		if p.isHuge && !wanted.isHuge {
			l.hugePermit = nil
		}
		p.requestSize = wanted
		l.charge(p, 1)
	}
	l.grantWaiting(reader)
	return p.state != permitWaiting
}

// chargedSize caps a request's charge at three quarters of the budget, so that even the largest request
// can run. That leaves quota for small requests, but not for a second large one.
func (l *Limiter) chargedSize(bytes int) requestSize {
	budget := l.budgetBytes()
	return requestSize{bytes: min(bytes, budget/4*3), isHuge: bytes > 2*budget}
}

// hasOutgrownPermit reports whether a request has grown beyond the budget since its permit was granted. l.mu is held.
func (l *Limiter) hasOutgrownPermit(p *permit, wanted requestSize) bool {
	more := wanted.bytes - p.bytes
	return more > 0 && l.activeBytes+more > l.budgetBytes() || wanted.isHuge && !p.isHuge
}

// Await blocks until a permit of the least urgent rank is granted, or the context ends. It is for
// checks that have their own goroutine. The caller must call release in either case.
func (l *Limiter) Await(ctx context.Context, bytes int) (release func()) {
	p := &permit{rank: rankOther, requestSize: l.chargedSize(bytes), granted: make(chan struct{})}
	l.mu.Lock()
	l.enqueue(p)
	l.grantWaiting(PermitKey{})
	l.mu.Unlock()
	select {
	case <-p.granted:
	case <-ctx.Done():
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.free(p, permitReleased)
	}
}

// Release gives a driver's permit back, or removes its request from the queue.
func (l *Limiter) Release(reader PermitKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p, ok := l.permits[reader]; ok {
		delete(l.permits, reader)
		l.free(p, permitReleased)
	}
}

// Yield gives back a granted permit that the driver cannot use now. Its next Acquire goes to the front
// of the queue, so that a busy node does not wait for the whole fleet each time. A permit that still
// waits keeps its position.
func (l *Limiter) Yield(reader PermitKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p, ok := l.permits[reader]; ok && p.state != permitWaiting {
		l.free(p, permitYielded)
	}
}

// free gives a permit's bytes back to the budget, sets its state, and grants waiting permits. l.mu is held.
func (l *Limiter) free(p *permit, state permitState) {
	switch p.state {
	case permitActive:
		p.timer.Stop()
		l.charge(p, -1)
	case permitSlow:
		l.slowCount--
		l.slowBytes -= p.bytes
	}
	if l.hugePermit == p {
		l.hugePermit = nil
	}
	p.state = state
	l.grantWaiting(PermitKey{})
}

func (l *Limiter) enqueue(p *permit) {
	l.queues[p.rank] = append(l.queues[p.rank], p)
}

// grantWaiting grants permits while the budget allows, and wakes their drivers, except for the caller.
// l.mu is held.
func (l *Limiter) grantWaiting(caller PermitKey) {
	for {
		p := l.nextToGrant()
		if p == nil {
			return
		}
		p.state = permitActive
		l.charge(p, 1)
		if p.isHuge {
			l.hugePermit = p
		}
		p.timer = time.AfterFunc(slowAfter, func() { l.moveToSlowBudget(p) })
		if p.granted != nil {
			close(p.granted)
		} else if p.key != caller {
			l.wake(p.key)
		}
	}
}

// nextToGrant returns the oldest permit of the most urgent rank, if it fits into the budget. If it does
// not, smaller requests may overtake it. Together they get at most a quarter of the budget, and no
// request is charged more than the rest, so they cannot starve it.
func (l *Limiter) nextToGrant() *permit {
	budget, blocked := l.budgetBytes(), false
	for rank := range rankCount {
		if rank != RankOnDemand && l.activeLists >= maxLists {
			continue
		}
		waits := func(p *permit) bool { return p.state == permitWaiting && p.rank == rank }
		for len(l.queues[rank]) > 0 && !waits(l.queues[rank][0]) {
			l.queues[rank][0] = nil
			l.queues[rank] = l.queues[rank][1:]
		}
		for _, p := range l.queues[rank] {
			if !waits(p) || p.isHuge && l.hugePermit != nil {
				continue
			}
			fits := l.activeBytes == 0 || l.activeBytes+p.bytes <= budget
			if fits && (!blocked || l.overtakingBytes+p.bytes <= budget/4) {
				p.overtookLargerRequest = blocked
				return p
			}
			blocked = true
		}
	}
	return nil
}

// charge adds an active permit to the counters, or with the sign -1 subtracts it. l.mu is held.
func (l *Limiter) charge(p *permit, sign int) {
	l.activeBytes += sign * p.bytes
	if p.overtookLargerRequest {
		l.overtakingBytes += sign * p.bytes
	}
	if p.rank != RankOnDemand {
		l.activeLists += sign
	}
}

// moveToSlowBudget moves a request that takes long to the second budget, so that the next request can start.
func (l *Limiter) moveToSlowBudget(p *permit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.state != permitActive {
		return
	}
	if l.slowCount >= maxSlowLists || l.slowCount > 0 && l.slowBytes+p.bytes > l.budgetBytes() {
		p.timer.Reset(slowAfter)
		return
	}
	p.state = permitSlow
	l.slowCount++
	l.slowBytes += p.bytes
	l.charge(p, -1)
	l.grantWaiting(PermitKey{})
}
