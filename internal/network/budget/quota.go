package budget

import (
	"context"
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// Quota is a semaphore per owner, such as a host. It keeps state only for owners that have or wait for
// a permit. The owner "" is exempt.
type Quota struct {
	permitsPerOwner int

	mu     sync.Mutex
	owners map[string]*ownerPermits
}

type ownerPermits struct {
	permits chan struct{}
	refs    int // callers that have a permit or wait for one; guarded by Quota.mu
}

// NewQuota returns a Quota with limit permits per owner; 0 means no limit.
func NewQuota(limit int) *Quota {
	return &Quota{permitsPerOwner: limit, owners: map[string]*ownerPermits{}}
}

// TryAcquire acquires a permit if the owner has one left. Call release once in either case.
func (q *Quota) TryAcquire(owner string) (release func(), ok bool) { return q.acquire(owner, nil) }

// Acquire waits for a permit, in order of arrival; ok is false if the context ends first. Call release
// once in either case.
func (q *Quota) Acquire(ctx context.Context, owner string) (release func(), ok bool) {
	return q.acquire(owner, func(permits chan<- struct{}) bool {
		select {
		case permits <- struct{}{}:
			return true
		case <-ctx.Done():
			return false
		}
	})
}

func (q *Quota) acquire(owner string, wait func(permits chan<- struct{}) bool) (release func(), ok bool) {
	if owner == "" || q.permitsPerOwner == 0 {
		return func() {}, true
	}
	permits := q.addRefs(owner, 1)
	select {
	case permits <- struct{}{}:
	default:
		if wait == nil || !wait(permits) {
			q.addRefs(owner, -1)
			return func() {}, false
		}
	}
	return func() {
		<-permits
		q.addRefs(owner, -1)
	}, true
}

func (q *Quota) addRefs(owner string, users int) chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.owners[owner]
	if s == nil {
		s = &ownerPermits{permits: make(chan struct{}, q.permitsPerOwner)}
		q.owners[owner] = s
	}
	if s.refs += users; s.refs == 0 {
		delete(q.owners, owner)
	}
	return s.permits
}

// Full reports whether an owner has no permit left.
func (q *Quota) Full(owner string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.owners[owner]
	return s != nil && len(s.permits) == q.permitsPerOwner
}

// burstSeconds is the burst size of a Rate, in seconds' worth of events.
const burstSeconds = 4

// Rate is a rate limiter per owner. It forgets owners that have been idle. The owner "" is exempt.
type Rate struct {
	perSecond int

	mu              sync.Mutex
	limiters        map[string]*rate.Limiter
	idleForgottenAt time.Time
}

// NewRate returns a Rate that allows each owner perSecond events a second; 0 means no limit.
func NewRate(perSecond int) *Rate {
	return &Rate{perSecond: perSecond, limiters: map[string]*rate.Limiter{}}
}

// Wait blocks until the owner's rate allows another event, or the context ends. If it has to wait, it
// calls delayed first.
func (r *Rate) Wait(ctx context.Context, owner string, delayed func()) {
	if owner == "" || r.perSecond == 0 {
		return
	}
	// Reserve an event and sleep, since rate.Limiter.Wait would return at once for a client with a
	// short deadline, and so not slow it down.
	reservation := r.reserve(owner)
	if reservation.Delay() == 0 {
		return
	}
	delayed()
	if !sleep.For(ctx, reservation.Delay()) {
		reservation.Cancel()
	}
}

func (r *Rate) reserve(owner string) *rate.Reservation {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.idleForgottenAt) > burstSeconds*time.Second {
		r.idleForgottenAt = time.Now()
		maps.DeleteFunc(r.limiters, func(_ string, l *rate.Limiter) bool { return l.Tokens() >= float64(l.Burst()) })
	}
	if r.limiters[owner] == nil {
		r.limiters[owner] = rate.NewLimiter(rate.Limit(r.perSecond), r.perSecond*burstSeconds)
	}
	return r.limiters[owner].Reserve()
}
