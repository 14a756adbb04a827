package client

import (
	"context"

	"google.golang.org/grpc/stats"
)

// statsObserver is a gRPC stats.Handler that passes each RPC event of a connection to a function.
type statsObserver func(stats.RPCStats)

// HandleRPC implements stats.Handler.
func (o statsObserver) HandleRPC(_ context.Context, event stats.RPCStats) {
	o(event)
}

// TagRPC implements stats.Handler.
func (statsObserver) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

// TagConn implements stats.Handler.
func (statsObserver) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

// HandleConn implements stats.Handler.
func (statsObserver) HandleConn(context.Context, stats.ConnStats) {}
