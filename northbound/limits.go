package northbound

import (
	"context"
	"fmt"
	"strings"

	"github.com/slim-cp/slim-cp/budget"
)

// Limits bound the calls in flight on each listener; zero is no limit.
type Limits struct{ Calls, CallsPerHost int }

// The limits as the configuration, the log and the metrics name them.
const (
	limitCalls     = "northbound_calls"
	limitHostCalls = "northbound_calls_per_host"
)

// maxReceiving requests of a host are read at a time. Each may take maxRequestBytes; one
// that waits for its turn takes no more than streamWindow.
const maxReceiving = 16

// maxListing lists are sent to a host at a time. For each that is not read, gRPC queues
// hundreds of messages.
const maxListing = 64

// limitLists returns an interceptor that makes further lists of a host wait.
func (s *Service) limitLists() interceptor {
	listing := budget.NewQuota(maxListing)
	return func(ctx context.Context, method string, receive receiver, handle handler) error {
		if !strings.Contains(method, "/List") {
			return handle(ctx, receive)
		}
		release, ok := listing.Acquire(ctx, budget.Host(ctx))
		defer release()
		if !ok {
			return s.statusOf(ctx.Err())
		}
		return handle(ctx, receive)
	}
}

// limitHosts returns an interceptor that bounds the calls of each host.
func (s *Service) limitHosts() interceptor {
	calls, receiving := budget.NewQuota(s.limits.CallsPerHost), budget.NewQuota(maxReceiving)
	return func(ctx context.Context, _ string, receive receiver, handle handler) error {
		host := budget.Host(ctx)
		release, ok := calls.TryAcquire(host)
		defer release()
		if !ok {
			return s.overLimit(ctx, limitHostCalls)
		}
		return handle(ctx, func(request any) error {
			release, ok := receiving.Acquire(ctx, host)
			defer release()
			if !ok {
				return s.statusOf(ctx.Err())
			}
			return receive(request)
		})
	}
}

// limitAll returns an interceptor that bounds the calls of all hosts together.
func (s *Service) limitAll() interceptor {
	calls := budget.NewQuota(s.limits.Calls)
	return func(ctx context.Context, _ string, receive receiver, handle handler) error {
		release, ok := calls.TryAcquire("all")
		defer release()
		if !ok {
			return s.overLimit(ctx, limitCalls)
		}
		return handle(ctx, receive)
	}
}

func (s *Service) overLimit(ctx context.Context, limit string) error {
	s.limited.WithLabelValues(limit).Inc()
	s.logger.Warn("limit reached: a call is refused", "limit", limit, "address", budget.Host(ctx))
	return s.statusOf(fmt.Errorf("%w (limits.%s): try again later", errManyCalls, limit))
}
