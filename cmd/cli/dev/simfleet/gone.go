package simfleet

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/sidecar/ping"
)

// ReportGone reports to the cluster that a simulated node is not running. A sidecar sends that report
// only if its node's stream ends while the sidecar is attached to a replica. So ReportGone registers at
// a sidecar as the node, and then closes the stream. The fleet may be nil or lack the node.
func ReportGone(ctx context.Context, cluster Cluster, fleet *Fleet, node *controllerpb.RegisterNodeRequest) error {
	// Use the node's own sidecar if there is one. It serves one stream at a time, so this report cannot
	// overtake a restart of the node.
	if id := node.GetDomainName() + "/" + node.GetNodeId(); fleet.Has(id) {
		return fleet.sidecars[id].registerAsNode(ctx, node)
	}
	c := startMemorySidecar(cluster, func(context.Context) ping.Port { return noopPingPort{} })
	defer c.stop()
	return c.registerAsNode(ctx, node)
}

// Has reports whether a node belongs to the fleet, which may be nil.
func (f *Fleet) Has(id string) bool { return f != nil && f.sidecars[id] != nil }

// IsRunning reports whether a node belongs to the fleet and has not been killed.
func (f *Fleet) IsRunning(id string) bool {
	return f.Has(id) && f.Node(id).Phase() != simulator.Stopped
}

func (c *memorySidecar) registerAsNode(ctx context.Context, node *controllerpb.RegisterNodeRequest) error {
	ctx, cancel := context.WithTimeout(ctx, attachTimeout)
	defer cancel()
	connection, err := grpc.NewClient("passthrough:///sidecar", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(c.dial))
	if err != nil {
		return err
	}
	defer connection.Close()
	stream, err := controllerpb.NewControllerServiceClient(connection).OpenControlChannel(ctx)
	if err != nil {
		return err
	}
	if err := stream.Send(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_RegisterNodeRequest{RegisterNodeRequest: node}}); err != nil {
		return err
	}
	for !c.Status().Attached {
		if !sleep.For(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	return nil
}

// noopPingPort is a ping.Port that does nothing. It keeps a ping from dialling the made-up listener of a
// node that does not exist.
type noopPingPort struct{}

func (noopPingPort) Serve(*dataplanepb.Name, func(ping.Message)) {}
func (noopPingPort) Send(ping.Message)                           {}
