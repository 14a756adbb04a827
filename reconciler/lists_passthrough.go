package reconciler

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
)

// passThroughTimeout is how long an operator's list request waits for the node.
// It is shorter than clients' own deadlines, so that they get an answer.
const passThroughTimeout = 10 * time.Second

// ErrNotConnected is the error of a request to a node that has no session.
var ErrNotConnected = fmt.Errorf("node is not connected: %w", southbound.ErrNoSession)

// BusyError says that a node has not answered the command before an operator's
// request.
type BusyError struct {
	NodeID string
	Since  time.Duration
}

func (e *BusyError) Error() string {
	return fmt.Sprintf("node %s is busy: command sent %d s ago", e.NodeID, int(e.Since.Seconds()))
}

// listRequest is a request for one of a node's own tables in full, as operators make it. It goes
// out next after what is in flight, so that it is not starved.
type listRequest struct {
	why         resync.Reason
	connections bool
	// deliver takes the answer, with the driver's lock held. It must not block, and may be called again.
	deliver func(southbound.Answer)
}

func (r *listRequest) finish(err error) { r.deliver(southbound.Answer{Err: err}) }

// ListConnections returns the connections that a node holds, asked of the node
// itself. It blocks for up to 10 s; see BusyError, ErrNotConnected and
// ErrNotLeading.
func (r *Reconciler) ListConnections(ctx context.Context, nodeID string) ([]*controllerpb.ConnectionEntry, error) {
	answer, err := r.list(ctx, nodeID, true)
	return answer.Connections, err
}

// ListRoutes returns the routing table of a node, as ListConnections does.
func (r *Reconciler) ListRoutes(ctx context.Context, nodeID string) ([]*controllerpb.RouteEntry, error) {
	answer, err := r.list(ctx, nodeID, false)
	return answer.Routes, err
}

func (r *Reconciler) list(ctx context.Context, nodeID string, connections bool) (southbound.Answer, error) {
	d, err := r.driverOf(nodeID)
	if err != nil {
		return southbound.Answer{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, passThroughTimeout)
	defer cancel()
	answers := make(chan southbound.Answer, 1)
	request := &listRequest{why: resync.Operator, connections: connections, deliver: func(answer southbound.Answer) {
		select {
		case answers <- answer:
		default:
		}
	}}
	if err := d.lists.enqueue(request); err != nil {
		return southbound.Answer{}, err
	}
	select {
	case answer := <-answers:
		if errors.Is(answer.Err, ErrSessionOver) || errors.Is(answer.Err, southbound.ErrStreamEnded) {
			return southbound.Answer{}, ErrNotConnected
		}
		return answer, answer.Err
	case <-ctx.Done():
		return southbound.Answer{}, d.lists.withdraw(request)
	}
}

// maxListRequests bounds what operators can have waiting at one node.
const maxListRequests = 64

var errTooManyRequests = errors.New("too many requests wait for the node")

func (d *listDriver) enqueue(request *listRequest) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.stopped != nil:
		return ErrNotConnected
	case len(d.requests) >= maxListRequests:
		return fmt.Errorf("node %s: %w", d.id, errTooManyRequests)
	}
	d.requests = append(d.requests, request)
	d.l.links.Add(d.id)
	return nil
}

// withdraw takes a request back that was not answered in time and says why.
func (d *listDriver) withdraw(request *listRequest) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.requests = slices.DeleteFunc(d.requests, func(waiting *listRequest) bool { return waiting == request })
	if !slices.ContainsFunc(d.requests, func(waiting *listRequest) bool { return !waiting.connections }) {
		d.forgoRoomForList()
	}
	if len(d.requests) > 0 {
		d.l.links.Add(d.id) // The next request may need no room.
	}
	if since, taken := d.slot.Since(); taken {
		return &BusyError{NodeID: d.id, Since: time.Since(since)}
	}
	return &BusyError{NodeID: d.id}
}

// mayServe reports whether a request waits, and there is room for its answer.
func (d *listDriver) mayServe(view *fsm.View) bool {
	return len(d.requests) > 0 && (d.requests[0].connections || d.takeRoomForList(resync.WholeListBytes(view, d.group)))
}

// serve sends the oldest request that waits.
func (d *listDriver) serve() slot.Next {
	request := d.requests[0]
	d.requests = d.requests[1:]
	d.l.countRead(d.id, request.why)
	next := d.ask(slot.Request{
		Calls:  []southbound.Call{{ListConnections: request.connections, ListRoutes: !request.connections}},
		Failed: request.finish,
		Room:   !request.connections,
		Handle: func(answers []southbound.Answer) slot.Next {
			request.deliver(answers[0])
			return slot.Done(slot.Nothing)
		},
	})
	if len(d.requests) > 0 {
		return next.Then(slot.Links) // Any look serves the next request.
	}
	return next
}
