//go:build e2e

package scale_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// countWithdrawals returns how many withdrawals a real sidecar passes to its replica when a hub crashes. Its simulated
// node had so many routes over that hub, and withdraws their names at a real node's pace.
func countWithdrawals(tb testing.TB, binaries process.Binaries, routes int) int {
	f := newHubFleet(tb, binaries, 1, 2, 0)
	counted, other := f.sites[0], f.sites[1]
	for i := range routes {
		other.node.Announce(simulator.FleetName(other.node.Group(), i+1))
	}
	f.routes = int64(routes)
	var passed atomic.Int64
	counted.intercept = func(
		ctx context.Context, kind *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption,
	) (grpc.ClientStream, error) {
		stream, err := open(ctx, kind, conn, method, options...)
		return withdrawalCounter{stream, &passed}, err
	}
	f.moveBy(f.boot)
	f.awaitWhole()

	counted.node.WithdrawLate(simulator.Lateness{EachReport: withdrawalTime})
	withdrawn := time.After(time.Duration(routes) * withdrawalTime)
	f.moveBy(f.hub.node.Kill)
	<-withdrawn
	f.awaitQuiet()
	if passed.Load() == 0 {
		tb.Fatal("the sidecar has not told its replica of the lost link")
	}
	return int(passed.Load())
}

// withdrawalCounter is a sidecar's stream to its replica.
type withdrawalCounter struct {
	grpc.ClientStream
	passed *atomic.Int64
}

func (c withdrawalCounter) SendMsg(message any) error {
	c.passed.Add(int64(len(message.(*controllerpb.ControlMessage).GetConfigCommand().GetRoutesToDelete())))
	return c.ClientStream.SendMsg(message)
}
