package client

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

// Submit calls a unary RPC that changes state, with the request id and the retry of callForChange. After
// CheckChanges it has the replica check the change.
func (c *Client) Submit[Request, Response any](
	command *cobra.Command, action string, request *Request, call UnaryMethod[Request, Response],
) (answer *Response, err error) {
	send := func(ctx context.Context, api API) (err error) {
		answer, err = call(api, ctx, request)
		return err
	}
	err = c.check.run(func(options ...grpc.DialOption) error {
		if c.check != nil && c.check.DryRun {
			return cmp.Or(c.Connect(command, 0, action, send, options...), ErrDryRun)
		}
		return c.callForChange(command, action, send, options...)
	})
	return answer, err
}

// callForChange connects to the control plane and runs a call that changes state. It distinguishes a change
// that was certainly not made from one that may have been. The latter has its own exit code, since a
// script must not mistake it for a failure.
//
// It attaches a request id, by which the control plane applies the change at most once. It retries once
// if the replica was unavailable, as during an election.
func (c *Client) callForChange(
	command *cobra.Command, action string, call func(context.Context, API) error, options ...grpc.DialOption,
) error {
	progress := &Progress{}
	c.ExpectChange()
	unknown := false
	id := uuid.NewString()
	err := c.Connect(command, 0, action, func(ctx context.Context, api API) error {
		ctx = metadata.AppendToOutgoingContext(ctx, requestIDKey, id)
		attempt := func() error {
			progress.reset()
			err := call(ctx, api)
			// If an earlier attempt may have made the change, only an attempt that has sent it again can
			// decide the outcome: by success, or by a permanent error.
			if decided := progress.sent.Load() && !isTransient(err); decided || !unknown {
				unknown = progress.IsOutcomeUnknown(err)
			}
			return err
		}
		err := attempt()
		if status.Code(err) != codes.Unavailable || !hasTimeLeft(ctx, minTimeForRetry) || !sleep.For(ctx, retryDelay) {
			return err
		}
		return attempt()
	}, append(options, progress.DialOption())...)
	if err != nil && unknown {
		return UnknownOutcomeError(err)
	}
	return err
}

const (
	// requestIDKey is the gRPC metadata key of a change's request id in the northbound API.
	requestIDKey = "slimcp-request-id"
	// changedKey is the response header that says whether a call has changed anything.
	changedKey = "slimcp-changed"
	// retryDelay is the wait before a change is sent again.
	retryDelay = 300 * time.Millisecond
	// minTimeForRetry is how much time must be left before the deadline for a retry. A second attempt
	// that times out would turn a change that was not made into one that may have been.
	minTimeForRetry = retryDelay + time.Second
)

// changeReport records whether the calls of a command have changed anything. Only the answer to a change
// says so.
type changeReport struct{ changed atomic.Pointer[bool] }

func (r *changeReport) record(event stats.RPCStats) {
	if in, ok := event.(*stats.InHeader); ok && len(in.Header.Get(changedKey)) > 0 {
		r.changed.Store(new(in.Header.Get(changedKey)[0] == "true"))
	}
}

// Changed reports whether the command's calls have changed anything. known is false if no replica has said so.
func (c *Client) Changed() (changed, known bool) {
	if reported := c.report.changed.Load(); reported != nil {
		return *reported, true
	}
	return false, false
}

// hasTimeLeft reports whether ctx has no deadline, or one that is at least the given duration away.
func hasTimeLeft(ctx context.Context, least time.Duration) bool {
	deadline, limited := ctx.Deadline()
	return !limited || time.Until(deadline) >= least
}

// Progress records whether the current call has sent a request and received a trailer.
type Progress struct {
	sent, answered atomic.Bool
}

// DialOption returns the option by which a connection records its calls in p.
func (p *Progress) DialOption() grpc.DialOption {
	return grpc.WithStatsHandler(statsObserver(p.record))
}

// HasSent reports whether the call has sent a request.
func (p *Progress) HasSent() bool { return p.sent.Load() }

func (p *Progress) reset() {
	p.sent.Store(false)
	p.answered.Store(false)
}

// IsOutcomeUnknown reports whether a failed call may have taken effect: it was sent, and either no
// answer came or the status code is inconclusive. A DeadlineExceeded from the server may race with the
// client's own, and is no more conclusive.
func (p *Progress) IsOutcomeUnknown(err error) bool {
	if err == nil || !p.sent.Load() {
		return false
	}
	switch status.Code(err) {
	case codes.Aborted, codes.Unknown, codes.DeadlineExceeded, codes.Canceled:
		return true
	}
	return !p.answered.Load()
}

func (p *Progress) record(event stats.RPCStats) {
	switch event.(type) {
	case *stats.Begin: // The answer to an earlier call on this connection must not count for the change.
		p.answered.Store(false)
	case *stats.OutPayload:
		p.sent.Store(true)
	case *stats.InTrailer:
		p.answered.Store(true)
	}
}

// UnknownOutcomeError wraps the error of a change that may or may not have been made, with exit.UnknownOutcome.
func UnknownOutcomeError(cause error) error {
	return exit.WithCode(exit.UnknownOutcome, fmt.Errorf("%w (the change may or may not have been made: look before trying again)", cause))
}
