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
	// headStart is how long the direct route is tried alone. A firewall may drop packets in silence.
	headStart = 2 * time.Second
	// raceTimeout ends a race before its caller gives up, so that the error can name each route.
	raceTimeout = 12 * time.Second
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
func race(ctx context.Context, routes []route) (*grpc.ClientConn, string, error) {
	ctx, cancel := context.WithTimeout(ctx, raceTimeout)
	defer cancel()
	outcomes, failures := make(chan outcome), make([]error, len(routes))
	for next := 0; ctx.Err() == nil && slices.Contains(failures, nil); next++ {
		if next < len(routes) {
			go routes[next].keepTrying(ctx, next, outcomes)
		}
		select {
		case got := <-outcomes:
			if got.err == nil {
				return got.connection, routes[got.index].name, nil
			}
			if ctx.Err() == nil {
				failures[got.index] = got.err
			}
		case <-time.After(headStart):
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
