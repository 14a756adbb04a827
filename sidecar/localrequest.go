package sidecar

import (
	"cmp"
	"context"
	"time"

	"github.com/google/uuid"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// nodeAnswerTimeout is how long a node may take to list its connections before it counts as hung. A node
// answers nothing while it dials, and the leader waits as long (protocol C9).
const nodeAnswerTimeout = 10 * time.Second

// localRequest is a request from the sidecar itself, not from a replica, that awaits the node's answer.
type localRequest struct {
	id      string
	answers chan *message
	done    <-chan struct{}
}

// deliverAnswer reports whether m answers the request, and if so passes it to the waiting caller. q may be nil.
func (q *localRequest) deliverAnswer(m *message) bool {
	if q == nil || q.id != cmp.Or(m.GetRouteListResponse().GetOriginalMessageId(),
		m.GetConnectionListResponse().GetOriginalMessageId(), m.GetConfigCommandAck().GetOriginalMessageId()) {
		return false
	}
	select {
	case q.answers <- m:
	case <-q.done:
	}
	return true
}

// callNode sends the node a request, and calls read with each answer until read returns true. It
// returns false if the last answer has not come before the context or the node's stream has ended.
func (n *node) callNode(ctx context.Context, request *message, read func(*message) (last bool)) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.ctx, cancel)()
	select {
	case n.localPermit <- struct{}{}:
		defer func() { <-n.localPermit }()
	case <-ctx.Done():
		return false
	}
	request.MessageId = uuid.NewString()
	q := &localRequest{id: request.GetMessageId(), answers: make(chan *message), done: ctx.Done()}
	n.localRequest.Store(q)
	defer n.localRequest.Store(nil)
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

// listConnections calls visit with each connection of the node, and reports whether the node has answered.
func (n *node) listConnections(ctx context.Context, visit func(*controllerpb.ConnectionEntry)) bool {
	list := &controllerpb.ControlMessage_ConnectionListRequest{ConnectionListRequest: &controllerpb.ConnectionListRequest{}}
	return n.callNode(ctx, &message{Payload: list}, func(answer *message) bool {
		for _, entry := range answer.GetConnectionListResponse().GetEntries() {
			visit(entry)
		}
		return answer.GetConnectionListResponse().GetDone()
	})
}
