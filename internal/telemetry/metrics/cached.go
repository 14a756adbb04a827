package metrics

import (
	"sync"
	"time"
)

const (
	// maxScrapeWait limits how long a scrape waits for a value to be computed.
	maxScrapeWait = 2 * time.Second
	// refreshCostRatio keeps computations from taking too much CPU: the interval between two of them is
	// stretched to this many times the duration of one, but to at most maxRefreshInterval.
	refreshCostRatio   = 20
	maxRefreshInterval = time.Minute
)

// Cached is a value that is too expensive to compute at each scrape. It is computed on demand, in the
// background, by one goroutine at a time.
type Cached[T any] struct {
	compute     func() T
	minInterval time.Duration

	mu            sync.Mutex
	value         T
	computedAt    time.Time // zero until the first computation ends
	nextComputeAt time.Time // the earliest start of the next computation
	computeDone   chan struct{}
}

// NewCached returns a value that find computes at most once per interval. If find takes more than a
// 20th of the interval, the interval is stretched, to at most a minute.
func NewCached[T any](every time.Duration, find func() T) *Cached[T] {
	return &Cached[T]{compute: find, minInterval: every}
}

// Get returns the value. If a refresh is due, Get starts it and waits briefly for it. If the wait times
// out, it returns the previous value. It returns false if no value has been computed yet.
func (c *Cached[T]) Get() (value T, ok bool) {
	c.mu.Lock()
	if c.computeDone == nil && !time.Now().Before(c.nextComputeAt) {
		c.computeDone = make(chan struct{})
		go c.refresh(c.computeDone)
	}
	finding := c.computeDone
	c.mu.Unlock()
	if finding != nil {
		select {
		case <-finding:
		case <-time.After(maxScrapeWait):
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.value, !c.computedAt.IsZero()
}

func (c *Cached[T]) refresh(finding chan struct{}) {
	begun := time.Now()
	value := c.compute()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.value, c.computedAt, c.computeDone = value, time.Now(), nil
	c.nextComputeAt = begun.Add(max(c.minInterval, min(maxRefreshInterval, refreshCostRatio*time.Since(begun))))
	close(finding)
}
