package sidecar

import (
	"context"
	"errors"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file probes a hub on behalf of the leader (protocol B4).
//
// A failure alone proves nothing: the site's own network may be down or slow, and the sidecar may lack
// a proxy that its node has. So the sidecar also connects to a second hub for comparison, the control
// hub. That shows whether it can reach any hub, and how long that takes.

const (
	// controlHubTimeout bounds connecting to the control hub, a second hub that is dialled for
	// comparison with the probed one. If it expires, a failed probe is inconclusive.
	controlHubTimeout = 3 * time.Second
	// The probed hub gets twice the time that connecting to a second hub has taken, plus probeSlack,
	// which covers one lost packet.
	probeSlack = 1200 * time.Millisecond
)

// ErrProbeInconclusive is wrapped by an error of Options.ProbeEndpoint that proves nothing about the
// hub, such as a failed DNS lookup.
var ErrProbeInconclusive = errors.New("the failure does not show that the hub is gone")

// probeLink tests whether a hub accepts connections. A probe without an endpoint is a health check of
// the sidecar's own node. probeLink closes only the connections that it has opened.
func (s *Sidecar) probeLink(ctx context.Context, probe *slimcppb.LinkProbe) *slimcppb.LinkProbeResult {
	if probe.GetEndpoint() == "" && s.options.IsHealthy != nil {
		return &slimcppb.LinkProbeResult{Failed: !s.options.IsHealthy(time.Duration(probe.GetSilentMs()) * time.Millisecond)}
	}
	if probe.GetEndpoint() == "" || s.options.ProbeEndpoint == nil {
		return &slimcppb.LinkProbeResult{}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	controlled := make(chan bool, 1)
	hubCtx, giveUp := context.WithCancel(ctx)
	go func() {
		defer giveUp()
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, controlHubTimeout)
		defer cancel()
		reached := s.options.ProbeEndpoint(limited, probe.GetControl()) == nil
		controlled <- reached
		sleep.For(ctx, probeSlack+time.Since(began))
	}()
	err := s.options.ProbeEndpoint(hubCtx, probe.GetEndpoint())
	if err == nil {
		return &slimcppb.LinkProbeResult{Reached: true}
	}
	return &slimcppb.LinkProbeResult{Failed: <-controlled && ctx.Err() == nil && !errors.Is(err, ErrProbeInconclusive)}
}
