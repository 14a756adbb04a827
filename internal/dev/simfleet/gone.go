package simfleet

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/slim-cp/slim-cp/dataplane"
	"github.com/slim-cp/slim-cp/internal/sidecar/ping"
	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// ReportGone tells the cluster that a simulated node does not run. A sidecar says that only of a node
// that ends while it is attached, so this registers in the node's place and then ends. The fleet may
// be nil or lack the node.
func ReportGone(ctx context.Context, cluster Cluster, fleet *Fleet, node *controllerpb.RegisterNodeRequest) error {
	// The node's own sidecar serves one stream at a time, so a start of the node cannot be overtaken.
	if id := node.GetDomainName() + "/" + node.GetNodeId(); fleet.Has(id) {
		return fleet.sidecars[id].standIn(ctx, node)
	}
	c := startCompanion(cluster, func(context.Context) ping.Port { return closedPort{} })
	defer c.stop()
	return c.standIn(ctx, node)
}

// Has reports whether a node belongs to the fleet, which may be nil.
func (f *Fleet) Has(id string) bool { return f != nil && f.sidecars[id] != nil }

// Runs reports whether a node belongs to the fleet and has not been killed.
func (f *Fleet) Runs(id string) bool { return f.Has(id) && f.Node(id).Phase() != dataplane.Stopped }

func (c *companion) standIn(ctx context.Context, node *controllerpb.RegisterNodeRequest) error {
	ctx, cancel := context.WithTimeout(ctx, attachGap)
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

// closedPort keeps a ping from dialling the made-up listener of a node that does not exist.
type closedPort struct{}

func (closedPort) Serve(*dataplanepb.Name, func(ping.Message)) {}
func (closedPort) Send(ping.Message)                           {}
