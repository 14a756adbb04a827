package dev

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cmd/cli/dev/simfleet"
	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const departuresInterval = 2 * time.Second

// watchDepartures periodically notifies the cluster of dead simulated nodes whose end no replica has
// noticed: nodes that were killed during an outage, and nodes of an earlier run. They might otherwise
// stay cut off for the hold time (sessions.hold).
func (c *Cluster) watchDepartures(life context.Context, earlierRun bool) {
	finished := map[string]bool{}
	stopped := func(node *simulator.Node) bool { return node.Phase() == simulator.Stopped }
	for sleep.For(life, departuresInterval) {
		if fleet := c.fleet.Load(); earlierRun || fleet != nil && slices.ContainsFunc(fleet.Nodes(), stopped) {
			c.reportDeadNodes(life, finished)
		}
	}
}

// reportDeadNodes notifies the cluster of each dead simulated node that it still records as having a
// sidecar. Failed reports are retried at the next call. A node of an earlier run cannot return, so once
// it is recorded without a sidecar, it is added to finished and not checked again.
func (c *Cluster) reportDeadNodes(ctx context.Context, finished map[string]bool) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	alive, fleet := c.runningReplicas(), c.fleet.Load()
	if len(alive) <= len(replicaNames)/2 {
		return
	}
	connection, err := c.connect(alive[0])
	if err != nil {
		return
	}
	defer connection.Close()
	for id, registration := range absentSimulatedNodes(ctx, connection) {
		if finished[id] || fleet.IsRunning(id) {
			continue
		}
		info, err := slimcppb.NewFleetServiceClient(connection).GetNode(ctx, &slimcppb.GetNodeRequest{NodeId: id})
		if info.GetHeld() {
			_ = simfleet.ReportGone(ctx, c.sidecarTarget, fleet, registration) // The next round retries if the report did not arrive.
		} else if err == nil && !fleet.Has(id) {
			finished[id] = true
		}
	}
}

// absentSimulatedNodes returns the registrations of the simulated nodes that are not connected, by id. It
// recognizes them by their endpoint, and so skips real nodes, which may be cut off but alive.
func absentSimulatedNodes(ctx context.Context, connection *grpc.ClientConn) map[string]*controllerpb.RegisterNodeRequest {
	list, err := controlplanepb.NewControlPlaneServiceClient(connection).ListNodes(ctx, &controlplanepb.NodeListRequest{})
	if err != nil {
		return nil
	}
	absent := map[string]*controllerpb.RegisterNodeRequest{}
	for entry, err := list.Recv(); err == nil; entry, err = list.Recv() {
		group, id, _ := strings.Cut(entry.GetId(), "/")
		simulated := slices.ContainsFunc(entry.GetConnections(), func(listener *controllerpb.ConnectionDetails) bool {
			return listener.GetExternalEndpoint() == simulator.FleetEndpoint(group, id)
		})
		if simulated && entry.GetStatus() != controlplanepb.NodeStatus_NODE_STATUS_CONNECTED {
			absent[entry.GetId()] = &controllerpb.RegisterNodeRequest{NodeId: id, DomainName: &group, ConnectionDetails: entry.GetConnections()}
		}
	}
	return absent
}
