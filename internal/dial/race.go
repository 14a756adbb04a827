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
	// raceTimeout bounds a race. It also ends reportTime before its caller gives up, which may be another
	// race, so that the error can name each route.
	raceTimeout, reportTime = 12 * time.Second, 50 * time.Millisecond
	// retryPause is the wait before a route is tried again, while another one is undecided.
	retryPause = 500 * time.Millisecond
)

// route is a way to some of the replicas.
type route struct {
	name    string
	connect func(context.Context) (*grpc.ClientConn, error)
}

// outcome is the end of one attempt on the route with an index.
type outcome struct {
	index      int
	connection *grpc.ClientConn
	err        error
}

// race returns the first connection that is made. A route starts when the one before it has failed or
// had its head start. The race is lost when each route has failed once.
func race(ctx context.Context, routes []route, headStart time.Duration) (*grpc.ClientConn, string, error) {
	if len(routes) == 1 {
		connection, err := routes[0].connect(ctx)
		return connection, routes[0].name, err
	}
	timeout := raceTimeout
	if deadline, limited := ctx.Deadline(); limited {
		timeout = min(timeout, time.Until(deadline)-reportTime)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	outcomes, failures := make(chan outcome), make([]error, len(routes))
	for next := 0; ctx.Err() == nil && slices.Contains(failures, nil); next++ {
		var startNext <-chan time.Time
		if next < len(routes) {
			go routes[next].keepTrying(ctx, next, outcomes)
			startNext = time.After(headStart)
		}
		select {
		case got := <-outcomes:
			if got.err == nil {
				return got.connection, routes[got.index].name, nil
			}
			if ctx.Err() == nil {
				failures[got.index] = got.err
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

// keepTrying goes on after a failure, so that a silent route does not delay the return to a replica
// that has restarted.
func (r route) keepTrying(ctx context.Context, index int, outcomes chan<- outcome) {
	for {
		connection, err := r.connect(ctx)
		select {
		case outcomes <- outcome{index, connection, err}:
		case <-ctx.Done():
			if err == nil {
				_ = connection.Close()
			}
		}
		if err == nil || !sleep.For(ctx, retryPause) {
			return
		}
	}
}
