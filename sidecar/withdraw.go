package sidecar

import (
	"context"
	"slices"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// While a sidecar is detached, the cluster may give its node's link to a peer. The node keeps its old
// connection, so both offer the link's names to the group. If the old connection then ends, the node
// does not withdraw the names from its peers, since it still reaches them through the new gateway. A
// third node of the group would go on sending it half of the messages for these names, for good
// (protocol C16). But a node always notifies its peers of a deleted route, so the sidecar deletes these
// routes before it releases the links.

const (
	// withdrawTimeout bounds deleteRoutesMovedToPeers. A node with peers deletes about 500 routes a second.
	withdrawTimeout = 5 * time.Second
	// routesPerCommand keeps a command far below the largest size that a node accepts.
	routesPerCommand = 100
)

// deleteRoutesMovedToPeers deletes the routes over the node's dialled links whose names a peer offers too. It
// does nothing while the sidecar is attached, since the leader then deletes them.
func (n *node) deleteRoutesMovedToPeers() {
	ctx, cancel := context.WithTimeout(n.ctx, withdrawTimeout)
	defer cancel()
	var moved []*controllerpb.Route
	list := &message{Payload: &controllerpb.ControlMessage_RouteListRequest{RouteListRequest: &controllerpb.RouteListRequest{}}}
	if !n.callIfDetached(ctx, list, func(answer *message) bool {
		moved = append(moved, routesMovedToPeers(answer.GetRouteListResponse().GetEntries())...)
		return answer.GetRouteListResponse().GetDone()
	}) {
		return
	}
	for routes := range slices.Chunk(moved, routesPerCommand) {
		command := &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: &controllerpb.ConfigurationCommand{RoutesToDelete: routes}}
		if !n.callIfDetached(ctx, &message{Payload: command}, func(*message) bool { return true }) {
			n.log.Warn("the node has not deleted all routes that a peer has taken over", "routes", len(moved))
			return
		}
	}
}

func (n *node) callIfDetached(ctx context.Context, request *message, read func(*message) (last bool)) bool {
	attached, _, _ := n.holdTimer.status()
	return !attached && n.callNode(ctx, request, read)
}

func routesMovedToPeers(entries []*controllerpb.RouteEntry) (moved []*controllerpb.Route) {
	isPeer := func(over *controllerpb.ConnectionEntry) bool {
		return over.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER
	}
	for _, entry := range entries {
		// Skip a name that lacks its hashes or its text: in a command it would kill the node's control
		// task (protocol C13).
		if entry.GetName().GetName() == nil || entry.GetName().GetStrName() == nil || !slices.ContainsFunc(entry.GetConnections(), isPeer) {
			continue
		}
		for _, over := range entry.GetConnections() {
			if over.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE &&
				over.GetDirection() == controllerpb.ConnectionDirection_CONNECTION_DIRECTION_OUTGOING {
				moved = append(moved, &controllerpb.Route{Name: entry.GetName(), LinkId: over.LinkId})
			}
		}
	}
	return moved
}
