package dial

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// raceTimeout limits a race of concurrent connection attempts. A race also ends reportMargin before
	// the deadline of its caller, which may be another race, so that it still has time to return an
	// error that names each alternative.
	raceTimeout, reportMargin = 12 * time.Second, 50 * time.Millisecond
	// retryInterval is the wait before a failed connection attempt is repeated, while another
	// alternative is still pending.
	retryInterval = 500 * time.Millisecond
)

// dialRoute is one of the alternatives that are tried concurrently to get a connection: an address, or
// a direct or proxied path to some replicas.
type dialRoute struct {
	name    string
	connect func(context.Context) (*grpc.ClientConn, error)
}

// attemptResult is the result of one connection attempt of a dialRoute.
type attemptResult struct {
	routeIndex int
	connection *grpc.ClientConn
	err        error
}

// race tries the routes concurrently, and returns the first connection and its route's name. Each route
// starts when an earlier attempt has failed, or when the previous route has had its head start. The
// race fails once every route has failed at least once.
func race(ctx context.Context, routes []dialRoute, headStart time.Duration) (*grpc.ClientConn, string, error) {
	if len(routes) == 1 {
		connection, err := routes[0].connect(ctx)
		return connection, routes[0].name, err
	}
	timeout := raceTimeout
	if deadline, limited := ctx.Deadline(); limited {
		timeout = min(timeout, time.Until(deadline)-reportMargin)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	outcomes, failures := make(chan attemptResult), make([]error, len(routes))
	for next := 0; ctx.Err() == nil && slices.Contains(failures, nil); next++ {
		var startNext <-chan time.Time
		if next < len(routes) {
			go routes[next].keepTrying(ctx, next, outcomes)
			startNext = time.After(headStart)
		}
		select {
		case got := <-outcomes:
			if got.err == nil {
				return got.connection, routes[got.routeIndex].name, nil
			}
			if ctx.Err() == nil {
				failures[got.routeIndex] = got.err
			}
		case <-startNext:
		case <-ctx.Done():
		}
	}
	reasons := make([]string, len(routes))
	for i, failure := range failures {
		reasons[i] = routes[i].name + ": " + cmp.Or(status.Convert(failure).Message(), "no answer")
	}
	return nil, "", status.Error(codes.Unavailable, strings.Join(reasons, "; "))
}

// keepTrying repeats the connection attempt until it succeeds or the context ends, and sends each
// result to outcomes. So another alternative that hangs does not delay reconnecting to a replica that
// has restarted.
func (r dialRoute) keepTrying(ctx context.Context, index int, outcomes chan<- attemptResult) {
	for {
		connection, err := r.connect(ctx)
		select {
		case outcomes <- attemptResult{index, connection, err}:
		case <-ctx.Done():
			if err == nil {
				_ = connection.Close()
			}
		}
		if err == nil || !sleep.For(ctx, retryInterval) {
			return
		}
	}
}
