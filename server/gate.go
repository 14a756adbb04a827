package server

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// gateInterval is how often a replica checks whether it may accept nodes.
	gateInterval = 250 * time.Millisecond
	// leaderTimeout is how long a replica keeps accepting nodes after it has lost its leader (protocol A2).
	leaderTimeout = 10 * time.Second
)

// reasonShuttingDown is the reason why a replica that stops or leaves accepts no nodes.
const reasonShuttingDown = "this replica is shutting down"

// pausableListeners pauses and resumes the southbound listeners, on which nodes connect.
type pausableListeners interface {
	pauseSouthbound() error
	resumeSouthbound() error
}

// gate decides whether nodes may connect: it pauses the southbound listeners whenever a node could not
// be registered. The listeners are paused when the gate is created. Only one goroutine updates it.
type gate struct {
	listeners pausableListeners
	logger    hclog.Logger
	setReady  func(bool)
	// notReadyReason returns why nodes must not be accepted, or "" if they may be.
	notReadyReason func() string
	// healthProblem returns why the replica is unhealthy, or "". Such a problem does not pause the
	// listeners: the replica may be alone, or have a leader that is no healthier.
	healthProblem func() string
	// reasonChanged receives a value when the result of notReadyReason may have changed.
	reasonChanged <-chan struct{}

	listenersOpen      bool
	serving            atomic.Bool
	updatedAt          atomic.Pointer[time.Time] // when update last returned
	reportedReady      bool                      // the last value passed to setReady
	lastNotReadyReason string                    // the last result of notReadyReason
}

// isServing reports whether nodes are accepted. It is safe for concurrent use.
func (g *gate) isServing() bool { return g.serving.Load() }

// setServing records whether nodes are accepted, and calls setReady if the replica's readiness has changed.
func (g *gate) setServing(serving bool) {
	g.serving.Store(serving)
	problem := g.healthProblem()
	ready := serving && problem == ""
	if ready == g.reportedReady {
		return
	}
	if g.reportedReady = ready; problem != "" {
		g.logger.Warn("this replica is not healthy", "problem", problem)
	}
	g.setReady(ready)
}

// sinceLastUpdate returns how long ago update last returned. It is safe for concurrent use.
func (g *gate) sinceLastUpdate() time.Duration { return time.Since(*g.updatedAt.Load()) }

// update pauses or resumes the listeners according to notReadyReason.
func (g *gate) update() error {
	defer func() { g.updatedAt.Store(new(time.Now())) }()
	why := g.notReadyReason()
	if why != g.lastNotReadyReason && why != "" {
		level := hclog.Warn
		if why == reasonShuttingDown { // a shutdown is deliberate, so it is not a warning
			level = hclog.Info
		}
		g.logger.Log(level, "southbound listeners are paused", "reason", why)
	}
	g.lastNotReadyReason = why
	switch {
	case why != "" && g.listenersOpen:
		g.setServing(false)
		if err := g.listeners.pauseSouthbound(); err != nil {
			return err
		}
		g.listenersOpen = false
	case why == "" && !g.listenersOpen:
		if err := g.listeners.resumeSouthbound(); err != nil {
			return err
		}
		g.logger.Info("southbound listeners accept nodes")
		g.listenersOpen = true
	}
	g.setServing(g.listenersOpen)
	return nil
}

// run calls update every gateInterval, and whenever reasonChanged is signalled, until the context ends.
func (g *gate) run(ctx context.Context) {
	sleep.OnEach(ctx, sleep.AlignedTicks(gateInterval), g.reasonChanged, func() {
		if err := g.update(); err != nil {
			g.logger.Error("cannot pause or resume the southbound listeners: check their endpoints", "error", err)
		}
	})
}
