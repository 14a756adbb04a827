package northbound

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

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

// limited is a gRPC server whose calls count against the limits.
type limited struct {
	*grpc.Server
	service                     *Service
	calls, hostCalls, receiving *budget.Quota
}

func (s *Service) limit(server *grpc.Server) limited {
	return limited{server, s, budget.NewQuota(s.limits.Calls), budget.NewQuota(s.limits.CallsPerHost), budget.NewQuota(maxReceiving)}
}

// RegisterService implements grpc.ServiceRegistrar.
func (l limited) RegisterService(description *grpc.ServiceDesc, implementation any) {
	l.Server.RegisterService(intercept(description, l.serve), implementation)
}

func (l limited) serve(ctx context.Context, _ string, receive receiver, handle handler) error {
	host := budget.Host(ctx)
	ofHost, ok := l.hostCalls.TryAcquire(host)
	defer ofHost()
	if !ok {
		return l.refuse(limitHostCalls, host)
	}
	ofAll, ok := l.calls.TryAcquire("listener")
	defer ofAll()
	if !ok {
		return l.refuse(limitCalls, host)
	}
	return handle(ctx, func(request any) error {
		release, ok := l.receiving.Acquire(ctx, host)
		defer release()
		if !ok {
			return l.service.statusOf(ctx.Err())
		}
		return receive(request)
	})
}

func (l limited) refuse(limit, host string) error {
	l.service.limited.WithLabelValues(limit).Inc()
	l.service.logger.Warn("limit reached: a call is refused", "limit", limit, "address", host)
	return l.service.statusOf(fmt.Errorf("%w (limits.%s): try again later", errManyCalls, limit))
}
