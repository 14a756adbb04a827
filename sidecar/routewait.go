package sidecar

import (
	"context"

	"github.com/slim-cp/slim-cp/internal/sleep"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/routewait"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// This file connects the sidecar's control streams with package routewait, which delays a session's
// first messages until their routes are set (protocol H14). Without Options.RouteWait it does nothing.

func (s *Sidecar) resetRouteWait(node routewait.Node) {
	if stage := s.options.RouteWait; stage != nil {
		stage.Reset(node)
	}
}

// observeRoutes passes the route changes in m to Options.RouteWait, which delays messages until their
// routes are set. Call it before the ledger sees m.
func (s *Sidecar) observeRoutes(m *message) {
	if stage := s.options.RouteWait; stage != nil {
		stage.ObserveRoutes(m.GetConfigCommand())
	}
}

func (s *Sidecar) refusesRouteDeletion(name *dataplanepb.Name) bool {
	stage := s.options.RouteWait
	return stage != nil && stage.KeepsRoute(name)
}

func (s *Sidecar) handleRouteAnswers(answers *slimcppb.RouteAnswers) {
	if stage := s.options.RouteWait; stage != nil {
		stage.HandleAnswers(answers)
	}
}

// drainRouteWait blocks until the messages that were waiting for their routes have had the time to pass
// through a stopping hub.
func (s *Sidecar) drainRouteWait(ctx context.Context) {
	if stage := s.options.RouteWait; stage != nil && stage.Drain(ctx) {
		sleep.For(ctx, inFlightTime)
	}
}

// sendRouteQueries sends the replica the queries of Options.RouteWait, which ask whether a name's
// routes are set, until the attempt ends.
func (a *attachAttempt) sendRouteQueries(ctx context.Context) {
	stage := a.sidecar.options.RouteWait
	if stage == nil {
		return
	}
	stage.SendQueries(ctx, func(queries *slimcppb.RouteQueries) {
		if a.ctx.Err() == nil { // Once the node is gone, the stream is closed for sending.
			a.up.send(note.NewAckMessage(&slimcppb.SidecarNote{RouteQueries: queries}))
		}
	})
}
