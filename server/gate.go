package server

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// gateInterval is how often the gate looks whether nodes may be let in.
	gateInterval = 250 * time.Millisecond
	// leaderTimeout is how long nodes are let in after the last leader was seen
	// (protocol A2).
	leaderTimeout = 10 * time.Second
)

// shuttingDown is why a replica that stops or leaves lets no nodes in.
const shuttingDown = "this replica is shutting down"

// listeners are the southbound listeners.
type listeners interface {
	pause() error
	resume() error
}

// gate pauses the southbound listeners while nodes could not be registered. They
// are paused when it is made. One goroutine uses it.
type gate struct {
	listeners listeners
	logger    hclog.Logger
	setReady  func(bool)
	// notReadyReason says why nodes must not be let in, "" if they may.
	notReadyReason func() string
	// problem says why the replica is not healthy, "" if it is. Nodes stay with it: it
	// may be alone, or have a leader that is no better.
	problem func() string
	// changed gets a value when the notReadyReason may have changed.
	changed <-chan struct{}

	open    bool
	serving atomic.Bool
	updated atomic.Pointer[time.Time] // when update ended last
	ready   bool                      // that was told last
	why     string                    // that was logged last
}

// serves reports whether nodes are let in. Any goroutine may ask.
func (g *gate) serves() bool { return g.serving.Load() }

// serve notes whether nodes are let in, and tells whether the replica is ready when
// that changes.
func (g *gate) serve(serving bool) {
	g.serving.Store(serving)
	problem := g.problem()
	ready := serving && problem == ""
	if ready == g.ready {
		return
	}
	if g.ready = ready; problem != "" {
		g.logger.Warn("this replica is not healthy", "problem", problem)
	}
	g.setReady(ready)
}

// sinceCheck is how long ago update ended last. Any goroutine may ask.
func (g *gate) sinceCheck() time.Duration { return time.Since(*g.updated.Load()) }

// update opens or closes the gate if that is due.
func (g *gate) update() error {
	defer func() { g.updated.Store(new(time.Now())) }()
	why := g.notReadyReason()
	if why != g.why && why != "" {
		level := hclog.Warn
		if why == shuttingDown { // somebody asked for it
			level = hclog.Info
		}
		g.logger.Log(level, "southbound listeners are paused", "reason", why)
	}
	g.why = why
	switch {
	case why != "" && g.open:
		g.serve(false)
		if err := g.listeners.pause(); err != nil {
			return err
		}
		g.open = false
	case why == "" && !g.open:
		if err := g.listeners.resume(); err != nil {
			return err
		}
		g.logger.Info("southbound listeners accept nodes")
		g.open = true
	}
	g.serve(g.open)
	return nil
}

// run looks until the context ends.
func (g *gate) run(ctx context.Context) {
	sleep.EveryAnd(ctx, gateInterval, g.changed, func() {
		if err := g.update(); err != nil {
			g.logger.Error("cannot pause or resume the southbound listeners: check their endpoints", "error", err)
		}
	})
}
