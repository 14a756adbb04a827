package dev

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/dataplane"
	"github.com/slim-cp/slim-cp/internal/dev/simfleet"
	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const departuresInterval = 2 * time.Second

// watchDepartures lets the simulated nodes depart whose end no replica has heard of: those that were
// killed during an outage, and those of an earlier run. They might stay cut off for sessions.hold.
func (c *Cluster) watchDepartures(life context.Context, earlierRun bool) {
	settled := map[string]bool{}
	stopped := func(node *dataplane.Node) bool { return node.Phase() == dataplane.Stopped }
	for sleep.For(life, departuresInterval) {
		if fleet := c.fleet.Load(); earlierRun || fleet != nil && slices.ContainsFunc(fleet.Nodes(), stopped) {
			c.reportDead(life, settled)
		}
	}
}

// reportDead makes one round, and leaves what fails to the next. Nodes of an earlier run cannot
// return, so it notes them as settled once they are not held.
func (c *Cluster) reportDead(ctx context.Context, settled map[string]bool) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	alive, fleet := c.alive(), c.fleet.Load()
	if len(alive) <= len(replicaNames)/2 {
		return
	}
	connection, err := c.connect(alive[0])
	if err != nil {
		return
	}
	defer connection.Close()
	for id, registration := range absentSimulated(ctx, connection) {
		if settled[id] || fleet.Runs(id) {
			continue
		}
		info, err := slimcppb.NewFleetServiceClient(connection).GetNode(ctx, &slimcppb.GetNodeRequest{NodeId: id})
		if info.GetHeld() {
			_ = simfleet.ReportGone(ctx, c.forSidecars, fleet, registration) // The next round shows whether it was heard.
		} else if err == nil && !fleet.Has(id) {
			settled[id] = true
		}
	}
}

// absentSimulated returns the registrations of the simulated nodes that are not connected, by id.
// The endpoint tells them from real nodes, which may well be cut off and alive.
func absentSimulated(ctx context.Context, connection *grpc.ClientConn) map[string]*controllerpb.RegisterNodeRequest {
	list, err := controlplanepb.NewControlPlaneServiceClient(connection).ListNodes(ctx, &controlplanepb.NodeListRequest{})
	if err != nil {
		return nil
	}
	absent := map[string]*controllerpb.RegisterNodeRequest{}
	for entry, err := list.Recv(); err == nil; entry, err = list.Recv() {
		group, id, _ := strings.Cut(entry.GetId(), "/")
		simulated := slices.ContainsFunc(entry.GetConnections(), func(listener *controllerpb.ConnectionDetails) bool {
			return listener.GetExternalEndpoint() == dataplane.FleetEndpoint(group, id)
		})
		if simulated && entry.GetStatus() != controlplanepb.NodeStatus_NODE_STATUS_CONNECTED {
			absent[entry.GetId()] = &controllerpb.RegisterNodeRequest{NodeId: id, DomainName: &group, ConnectionDetails: entry.GetConnections()}
		}
	}
	return absent
}
