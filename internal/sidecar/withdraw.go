package sidecar

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// While a sidecar is alone, the cluster may give its node's link to a sibling. The node keeps its old
// connection, and both offer the same names. If that connection then ends, the node does not tell its
// peers, since it still reaches the names through the sibling. A third node would go on sending it half
// of their messages, for good (protocol C16). A route that is deleted is always told, so the sidecar
// deletes these routes before it lets the links go.

const (
	// withdrawTimeout bounds that. A node with peers deletes about 500 routes a second.
	withdrawTimeout = 5 * time.Second
	// routesPerCommand keeps a command far below what a node accepts.
	routesPerCommand = 100
)

// question is a request of the sidecar's own that waits for the node's answer.
type question struct {
	id      string
	answers chan *message
	over    <-chan struct{}
}

// take reports whether a message answers the question, and hands it over if so.
func (q *question) take(m *message) bool {
	if q == nil || m.GetRouteListResponse().GetOriginalMessageId() != q.id && m.GetConfigCommandAck().GetOriginalMessageId() != q.id {
		return false
	}
	select {
	case q.answers <- m:
	case <-q.over:
	}
	return true
}

// ask sends the node a request, and gives read the answers until it reports the last one. It returns
// false if that has not come, or if a replica drives the node.
func (n *node) ask(ctx context.Context, request *message, read func(*message) (last bool)) bool {
	request.MessageId = uuid.NewString()
	q := &question{id: request.GetMessageId(), answers: make(chan *message), over: ctx.Done()}
	if attached, _, _ := n.hold.status(); attached || !n.question.CompareAndSwap(nil, q) {
		return false
	}
	defer n.question.Store(nil)
	for err := n.send(request); err == nil; err = ctx.Err() {
		select {
		case answer := <-q.answers:
			if read(answer) {
				return true
			}
		case <-ctx.Done():
		}
	}
	return false
}

// withdrawMoved deletes the routes over the links that the node has dialled whose names a peer offers
// too. It does nothing while the sidecar is attached, since the leader has then done so.
func (n *node) withdrawMoved() {
	ctx, cancel := context.WithTimeout(n.ctx, withdrawTimeout)
	defer cancel()
	var moved []*controllerpb.Route
	list := &message{Payload: &controllerpb.ControlMessage_RouteListRequest{RouteListRequest: &controllerpb.RouteListRequest{}}}
	if !n.ask(ctx, list, func(answer *message) bool {
		moved = append(moved, movedRoutes(answer.GetRouteListResponse().GetEntries())...)
		return answer.GetRouteListResponse().GetDone()
	}) {
		return
	}
	for routes := range slices.Chunk(moved, routesPerCommand) {
		command := &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: &controllerpb.ConfigurationCommand{RoutesToDelete: routes}}
		if !n.ask(ctx, &message{Payload: command}, func(*message) bool { return true }) {
			n.log.Warn("the node has not deleted all routes that a peer has taken over", "routes", len(moved))
			return
		}
	}
}

func movedRoutes(entries []*controllerpb.RouteEntry) (moved []*controllerpb.Route) {
	isPeer := func(over *controllerpb.ConnectionEntry) bool {
		return over.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER
	}
	for _, entry := range entries {
		// A name without one of its parts would kill the node's control task (protocol C13).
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
