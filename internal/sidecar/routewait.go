package sidecar

import (
	"context"

	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	"github.com/slim-cp/slim-cp/internal/sidecar/routewait"
	"github.com/slim-cp/slim-cp/internal/sleep"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file ties package routewait to the streams (protocol H14). Without Options.RouteWait it does nothing.

func (s *Sidecar) resetWaits(node routewait.Node) {
	if stage := s.options.RouteWait; stage != nil {
		stage.Reset(node)
	}
}

// noteRoutes must see a command or a notice before the ledger does.
func (s *Sidecar) noteRoutes(m *message) {
	if stage := s.options.RouteWait; stage != nil {
		stage.NoteRoutes(m.GetConfigCommand())
	}
}

func (s *Sidecar) keepsRoute(name *dataplanepb.Name) bool {
	stage := s.options.RouteWait
	return stage != nil && stage.KeepsRoute(name)
}

func (s *Sidecar) takeRouteAnswers(answers *slimcppb.RouteAnswers) {
	if stage := s.options.RouteWait; stage != nil {
		stage.TakeAnswers(answers)
	}
}

// drainWaits returns when the messages that have waited at a stopping hub have had the time to pass it.
func (s *Sidecar) drainWaits(ctx context.Context) {
	if stage := s.options.RouteWait; stage != nil && stage.Drain(ctx) {
		sleep.For(ctx, inFlightTime)
	}
}

// sendRouteQueries runs until the attempt ends.
func (a *attempt) sendRouteQueries(ctx context.Context) {
	stage := a.sidecar.options.RouteWait
	if stage == nil {
		return
	}
	stage.Serve(ctx, func(queries *slimcppb.RouteQueries) {
		if a.ctx.Err() == nil { // Once the node is gone, the stream is closed for sending.
			a.up.pass(note.Message(&slimcppb.SidecarNote{RouteQueries: queries}))
		}
	})
}
