package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// look asks once whether all is converged.
type look = func(context.Context) (*slimcppb.ConvergenceResponse, error)

// TestWaiting: what a wait of a minute returns, and after how many looks.
func TestWaiting(t *testing.T) {
	var (
		missing   = &slimcppb.ConvergenceResponse{Index: 1}
		converged = &slimcppb.ConvergenceResponse{Index: 2, Converged: true}
		noLeader  = status.Error(codes.Unavailable, "no leader")
	)
	hang := func(ctx context.Context) (*slimcppb.ConvergenceResponse, error) {
		<-ctx.Done()
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	answer := func(answer *slimcppb.ConvergenceResponse, err error) look {
		return func(context.Context) (*slimcppb.ConvergenceResponse, error) { return answer, err }
	}
	for name, c := range map[string]struct {
		looks    []look // the last one is repeated
		want     *slimcppb.ConvergenceResponse
		wantCode codes.Code
		least    int
		most     int
	}{
		"at once":                 {looks: []look{answer(converged, nil)}, want: converged, least: 1, most: 1},
		"a new leader":            {looks: []look{answer(nil, noLeader), answer(missing, nil), answer(nil, noLeader), answer(converged, nil)}, want: converged, least: 4, most: 4},
		"a replica that hangs":    {looks: []look{hang, answer(converged, nil)}, want: converged, least: 2, most: 2},
		"never":                   {looks: []look{answer(missing, nil)}, want: missing, least: 30, most: 60},
		"lost after an answer":    {looks: []look{answer(missing, nil), answer(nil, noLeader)}, want: missing, least: 30, most: 60},
		"no leader, then silence": {looks: []look{answer(nil, noLeader), hang}, wantCode: codes.DeadlineExceeded, least: 5, most: 20},
		"no leader":               {looks: []look{answer(nil, noLeader)}, wantCode: codes.Unavailable, least: 30, most: 60},
		"another error":           {looks: []look{answer(missing, nil), answer(nil, status.Error(codes.Internal, ""))}, wantCode: codes.Internal, least: 2, most: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				looks := 0
				got, err := retryUntil(func(ctx context.Context) (*slimcppb.ConvergenceResponse, error) {
					next := c.looks[min(looks, len(c.looks)-1)]
					looks++
					return next(ctx)
				}, (*slimcppb.ConvergenceResponse).GetConverged)(ctx)
				if got != c.want || status.Code(err) != c.wantCode || looks < c.least || looks > c.most {
					t.Errorf("%v, %v after %d looks; want %v, %v after %d to %d", got, err, looks, c.want, c.wantCode, c.least, c.most)
				}
			})
		})
	}
}
