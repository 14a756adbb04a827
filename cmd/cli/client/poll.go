package client

import (
	"context"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// minPollInterval is the first interval between the polls of a wait. The interval grows with each
	// poll, up to maxPollInterval.
	minPollInterval = 100 * time.Millisecond
	maxPollInterval = 2 * time.Second
	// attemptTimeout bounds one poll of a wait, so that a replica that hangs does not use up the time
	// in which its successor could answer.
	attemptTimeout = 5 * time.Second
)

// Poll repeats query until good accepts the answer or the time is up. If limit is 0, it queries
// once. It also returns the timeout that applied, since an explicit timeout replaces limit.
func (c *Client) Poll[Answer any](
	command *cobra.Command, limit time.Duration, action string,
	query func(context.Context, API) (*Answer, error), good func(*Answer) bool,
) (last *Answer, timeout time.Duration, err error) {
	err = c.connectServers(command, limit, action, func(ctx context.Context, servers *serverPool) (err error) {
		poll := func(ctx context.Context) (seen *Answer, err error) {
			servers.lookForLocalSocket(ctx)
			err = servers.call(ctx, func(ctx context.Context, api API) (err error) {
				seen, err = query(ctx, api)
				return err
			})
			return seen, err
		}
		if timeout = servers.timeout; limit > 0 {
			poll = retryUntil(poll, good)
		}
		last, err = poll(ctx)
		return err
	})
	return last, timeout, err
}

// retryUntil returns a function that repeats poll, with backoff, until good accepts the answer or the
// context ends. That function returns the last answer or, if there never was one, the last error from
// before the context ended. It retries transient errors, since a replica may be unavailable during an
// election.
func retryUntil[Answer any](poll func(context.Context) (*Answer, error), good func(*Answer) bool) func(context.Context) (*Answer, error) {
	return func(ctx context.Context) (*Answer, error) {
		var last *Answer
		var problem error
		for interval := minPollInterval; ; interval = min(interval*3/2, maxPollInterval) {
			bounded, cancel := context.WithTimeout(ctx, attemptTimeout)
			answer, err := poll(bounded)
			cancel()
			switch {
			case err == nil:
				last = answer
			case ctx.Err() == nil && !isTransient(err):
				return nil, err
			case ctx.Err() == nil || problem == nil:
				problem = err
			}
			switch {
			case !good(last) && sleep.For(ctx, interval):
			case last == nil:
				return nil, problem
			default:
				return last, nil
			}
		}
	}
}

// isTransient reports whether an error may be gone at the next attempt.
func isTransient(err error) bool {
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted:
		return true
	}
	return false
}
