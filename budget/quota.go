package budget

import (
	"context"
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// Quota bounds how much of something each owner, such as a host, uses at a time. It
// remembers only owners that use some. The owner "" is exempt.
type Quota struct {
	limit int

	mu     sync.Mutex
	owners map[string]*share
}

type share struct {
	slots chan struct{}
	users int // that have a slot or wait for one; guarded by Quota.mu
}

// NewQuota gives each owner so many slots; 0: any number.
func NewQuota(limit int) *Quota { return &Quota{limit: limit, owners: map[string]*share{}} }

// TryAcquire takes a slot if the owner has one left. Call release once in either case.
func (q *Quota) TryAcquire(owner string) (release func(), ok bool) { return q.acquire(owner, nil) }

// Acquire waits for a slot, in order of arrival; ok is false if the context ends first.
// Call release once in either case.
func (q *Quota) Acquire(ctx context.Context, owner string) (release func(), ok bool) {
	return q.acquire(owner, func(slots chan<- struct{}) bool {
		select {
		case slots <- struct{}{}:
			return true
		case <-ctx.Done():
			return false
		}
	})
}

func (q *Quota) acquire(owner string, wait func(slots chan<- struct{}) bool) (release func(), ok bool) {
	if owner == "" || q.limit == 0 {
		return func() {}, true
	}
	slots := q.count(owner, 1)
	select {
	case slots <- struct{}{}:
	default:
		if wait == nil || !wait(slots) {
			q.count(owner, -1)
			return func() {}, false
		}
	}
	return func() {
		<-slots
		q.count(owner, -1)
	}, true
}

func (q *Quota) count(owner string, users int) chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.owners[owner]
	if s == nil {
		s = &share{slots: make(chan struct{}, q.limit)}
		q.owners[owner] = s
	}
	if s.users += users; s.users == 0 {
		delete(q.owners, owner)
	}
	return s.slots
}

// Full reports whether an owner has no slot left.
func (q *Quota) Full(owner string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.owners[owner]
	return s != nil && len(s.slots) == q.limit
}

// burstSeconds is how many seconds of its rate an owner may use at once.
const burstSeconds = 4

// Rate bounds how often each owner does something. It forgets owners that have been quiet.
// The owner "" is exempt.
type Rate struct {
	perSecond int

	mu     sync.Mutex
	owners map[string]*rate.Limiter
	swept  time.Time
}

// NewRate gives each owner so many turns a second; 0: any number.
func NewRate(perSecond int) *Rate {
	return &Rate{perSecond: perSecond, owners: map[string]*rate.Limiter{}}
}

// Wait returns when it is the owner's turn, or the context has ended. It calls delayed
// before it waits.
func (r *Rate) Wait(ctx context.Context, owner string, delayed func()) {
	if owner == "" || r.perSecond == 0 {
		return
	}
	// Not the limiter's own Wait: it returns at once to a client with a short deadline.
	turn := r.reserve(owner)
	if turn.Delay() == 0 {
		return
	}
	delayed()
	if !sleep.For(ctx, turn.Delay()) {
		turn.Cancel()
	}
}

func (r *Rate) reserve(owner string) *rate.Reservation {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.swept) > burstSeconds*time.Second {
		r.swept = time.Now()
		maps.DeleteFunc(r.owners, func(_ string, l *rate.Limiter) bool { return l.Tokens() >= float64(l.Burst()) })
	}
	if r.owners[owner] == nil {
		r.owners[owner] = rate.NewLimiter(rate.Limit(r.perSecond), r.perSecond*burstSeconds)
	}
	return r.owners[owner].Reserve()
}
