package sidecar

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestProbeFailsOnlyBesideAControlThatAnswers(t *testing.T) {
	type way struct {
		takes time.Duration
		err   error
	}
	const ms, never = time.Millisecond, time.Hour
	refused := errors.New("connection refused")
	for name, c := range map[string]struct {
		hub, control way
		want         string
		after        time.Duration
	}{
		"the hub answers":           {way{takes: 100 * ms}, way{takes: never}, "reached", 100 * ms},
		"after one lost packet":     {way{takes: 1100 * ms}, way{takes: 100 * ms}, "reached", 1100 * ms},
		"on a slow line":            {way{takes: 4000 * ms}, way{takes: 2500 * ms}, "reached", 4000 * ms},
		"the hub is silent":         {way{takes: never}, way{takes: 100 * ms}, "failed", 1400 * ms},
		"the hub refuses":           {way{err: refused}, way{takes: 100 * ms}, "failed", 100 * ms},
		"both refuse":               {way{err: refused}, way{err: refused}, "unknown", 0},
		"both are silent":           {way{takes: never}, way{takes: never}, "unknown", 7200 * ms},
		"the hub's name is unknown": {way{err: ErrProbeInconclusive}, way{}, "unknown", 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := New(Options{ProbeEndpoint: func(ctx context.Context, endpoint string) error {
					w := map[string]way{"hub": c.hub, "control": c.control}[endpoint]
					if !sleep.For(ctx, w.takes) {
						return ctx.Err()
					}
					return w.err
				}})
				began, got := time.Now(), "unknown"
				if result := s.probeLink(t.Context(), &slimcppb.LinkProbe{Endpoint: "hub", Control: "control"}); result.GetReached() {
					got = "reached"
				} else if result.GetFailed() {
					got = "failed"
				}
				if got != c.want || time.Since(began) != c.after {
					t.Errorf("%s after %v, want %s after %v", got, time.Since(began), c.want, c.after)
				}
			})
		})
	}
}
