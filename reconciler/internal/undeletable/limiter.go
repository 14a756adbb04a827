package undeletable

import (
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// ReplaceInterval is the least time between two replacements of the link between the same two groups, to
// remove undeletable routes.
const ReplaceInterval = time.Second

// ReplaceLimiter limits how often the link of a pair of groups is replaced for an undeletable route. A
// new link has another id, so the limit is by pair.
type ReplaceLimiter struct {
	mu                    sync.Mutex
	replacedAtByGroupPair map[[2]string]time.Time
}

// NewReplaceLimiter returns a limiter that has seen no replacement.
func NewReplaceLimiter() *ReplaceLimiter {
	return &ReplaceLimiter{replacedAtByGroupPair: map[[2]string]time.Time{}}
}

// Reserve returns the time until a link may be replaced. If that is 0, it records the replacement.
func (g *ReplaceLimiter) Reserve(link *fsm.Link) time.Duration {
	key := [2]string{min(link.SourceGroup, link.DestGroup), max(link.SourceGroup, link.DestGroup)}
	g.mu.Lock()
	defer g.mu.Unlock()
	wait := ReplaceInterval - time.Since(g.replacedAtByGroupPair[key])
	if wait <= 0 {
		g.replacedAtByGroupPair[key] = time.Now()
	}
	return max(wait, 0)
}
