package metrics

import (
	"sync"
	"time"
)

const (
	// cachedWait bounds how long a scrape waits for a value.
	cachedWait = 2 * time.Second
	// cachedShare is the ratio of the time between two finds to that of a find, up to
	// cachedLongest.
	cachedShare   = 20
	cachedLongest = time.Minute
)

// Cached is a value that costs too much to be found at each scrape. It is found aside,
// by one goroutine at a time, and only when somebody asks.
type Cached[T any] struct {
	find  func() T
	every time.Duration

	mu      sync.Mutex
	value   T
	found   time.Time // zero: not yet
	next    time.Time // when it may be found again
	finding chan struct{}
}

// NewCached returns a value that is found at most once in a time, and less often if that
// takes more than a 20th of it: at least once a minute then.
func NewCached[T any](every time.Duration, find func() T) *Cached[T] {
	return &Cached[T]{find: find, every: every}
}

// Get returns the value, which is as old as the time between two finds if they are fast
// enough to be waited for. It is false if there is none yet.
func (c *Cached[T]) Get() (value T, ok bool) {
	c.mu.Lock()
	if c.finding == nil && !time.Now().Before(c.next) {
		c.finding = make(chan struct{})
		go c.run(c.finding)
	}
	finding := c.finding
	c.mu.Unlock()
	if finding != nil {
		select {
		case <-finding:
		case <-time.After(cachedWait):
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.value, !c.found.IsZero()
}

func (c *Cached[T]) run(finding chan struct{}) {
	begun := time.Now()
	value := c.find()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.value, c.found, c.finding = value, time.Now(), nil
	c.next = begun.Add(max(c.every, min(cachedLongest, cachedShare*time.Since(begun))))
	close(finding)
}
