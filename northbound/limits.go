package northbound

import (
	"context"
	"fmt"
	"strings"

	"github.com/slim-cp/slim-cp/internal/network/budget"
)

// Limits bound the calls in flight on each listener; zero is no limit.
type Limits struct{ Calls, CallsPerHost int }

// The names of the limits in the configuration, the log and the metrics.
const (
	limitCalls     = "northbound_calls"
	limitHostCalls = "northbound_calls_per_host"
)

// maxHostReceives bounds the requests of one host that are read at a time. Each may take
// maxRequestBytes of memory; a waiting request takes no more than streamWindow.
const maxHostReceives = 16

// maxHostLists bounds the list responses that are streamed to one host at a time. For each list that
// the host does not read, gRPC queues hundreds of messages.
const maxHostLists = 64

// limitListCalls returns an interceptor that makes a host's list calls beyond maxHostLists wait.
func (s *Service) limitListCalls() interceptor {
	listing := budget.NewQuota(maxHostLists)
	return func(ctx context.Context, method string, receive requestReceiver, handle callHandler) error {
		if !strings.Contains(method, "/List") {
			return handle(ctx, receive)
		}
		release, ok := listing.Acquire(ctx, budget.Host(ctx))
		defer release()
		if !ok {
			return s.grpcStatusOf(ctx.Err())
		}
		return handle(ctx, receive)
	}
}

// limitCallsPerHost returns an interceptor that bounds the calls of each host.
func (s *Service) limitCallsPerHost() interceptor {
	calls, receiving := budget.NewQuota(s.limits.CallsPerHost), budget.NewQuota(maxHostReceives)
	return func(ctx context.Context, _ string, receive requestReceiver, handle callHandler) error {
		host := budget.Host(ctx)
		release, ok := calls.TryAcquire(host)
		defer release()
		if !ok {
			return s.refuseOverLimit(ctx, limitHostCalls)
		}
		return handle(ctx, func(request any) error {
			release, ok := receiving.Acquire(ctx, host)
			defer release()
			if !ok {
				return s.grpcStatusOf(ctx.Err())
			}
			return receive(request)
		})
	}
}

// limitTotalCalls returns an interceptor that bounds the calls of all hosts together.
func (s *Service) limitTotalCalls() interceptor {
	calls := budget.NewQuota(s.limits.Calls)
	return func(ctx context.Context, _ string, receive requestReceiver, handle callHandler) error {
		release, ok := calls.TryAcquire("all")
		defer release()
		if !ok {
			return s.refuseOverLimit(ctx, limitCalls)
		}
		return handle(ctx, receive)
	}
}

func (s *Service) refuseOverLimit(ctx context.Context, limit string) error {
	s.overLimitCounter.WithLabelValues(limit).Inc()
	s.logger.Warn("limit reached: a call is refused", "limit", limit, "address", budget.Host(ctx))
	return s.grpcStatusOf(fmt.Errorf("%w (limits.%s): try again later", errTooManyCalls, limit))
}
