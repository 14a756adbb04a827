package sidecar

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// hold ends the time for which a node keeps its links without a cluster (protocol H4). A site that
// is cut off cannot be told of its eviction, so only this limit ever takes it off the network.
type hold struct {
	log hclog.Logger
	// withdraw, if it is set, prepares the node for the end of the time. It may take seconds.
	withdraw func()
	release  func()

	mu         sync.Mutex
	limit      time.Duration // It is 0 if there is none.
	aloneSince time.Time     // It is zero while the sidecar is attached.
	timers     []*time.Timer
	released   bool
}

// attached stops the clock, and takes the cluster's limit for the next time.
func (h *hold) attached(limit time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, timer := range h.timers {
		timer.Stop()
	}
	h.limit, h.aloneSince, h.timers, h.released = limit, time.Time{}, nil, false
}

// alone starts the clock, unless it runs. The warning comes when half of the time is over.
func (h *hold) alone() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.aloneSince.IsZero() {
		return
	}
	h.aloneSince = time.Now()
	if limit := h.limit; limit > 0 {
		h.timers = []*time.Timer{
			time.AfterFunc(limit/2, func() {
				h.log.Warn("the node will lose its links unless the sidecar reaches the cluster", "in", limit/2)
			}),
			time.AfterFunc(limit, h.expire),
		}
	}
}

// expire ends a hold whose time is over, unless the sidecar is attached while the node is prepared.
func (h *hold) expire() {
	if h.withdraw != nil {
		h.withdraw()
	}
	if _, alone, limit := h.status(); limit > 0 && alone >= limit {
		h.end("the sidecar has been cut off for sessions.hold: restore its way to the cluster")
	}
}

// end releases the node, once for each time that the sidecar is alone.
func (h *hold) end(reason string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.released && !h.aloneSince.IsZero() {
		h.released = true
		h.log.Error("the node loses its links and routes", "reason", reason)
		h.release()
	}
}

func (h *hold) status() (attached bool, alone, limit time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.aloneSince.IsZero() {
		return true, 0, h.limit
	}
	return false, time.Since(h.aloneSince), h.limit
}
