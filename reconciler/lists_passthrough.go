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

// BusyError is the error of an operator's request to a node that has not answered an earlier command.
type BusyError struct {
	NodeID string
	Since  time.Duration
}

func (e *BusyError) Error() string {
	return fmt.Sprintf("node %s is busy: command sent %d s ago", e.NodeID, int(e.Since.Seconds()))
}

// listRequest is an operator's or a sibling's request for one of a node's lists in full. It is sent
// right after the request in flight, so that it is not starved.
type listRequest struct {
	why              resync.Reason
	wantsConnections bool
	// deliver receives the answer, with the driver's lock held. It must not block, and may be called again.
	deliver func(southbound.Answer)
}

func (r *listRequest) fail(err error) { r.deliver(southbound.Answer{Err: err}) }

// ListConnections reads the connections of a node from the node itself. It blocks for up to 10 s; see
// BusyError, ErrNotConnected and ErrNotLeading.
func (r *Reconciler) ListConnections(ctx context.Context, nodeID string) ([]*controllerpb.ConnectionEntry, error) {
	answer, err := r.readNodeList(ctx, nodeID, true)
	return answer.Connections, err
}

// ListRoutes reads the routing table of a node from the node itself. It blocks and fails as ListConnections does.
func (r *Reconciler) ListRoutes(ctx context.Context, nodeID string) ([]*controllerpb.RouteEntry, error) {
	answer, err := r.readNodeList(ctx, nodeID, false)
	return answer.Routes, err
}

// readNodeList asks a node for its connections or else for its routes, and waits for the answer.
func (r *Reconciler) readNodeList(ctx context.Context, nodeID string, wantsConnections bool) (southbound.Answer, error) {
	d, err := r.driverOf(nodeID)
	if err != nil {
		return southbound.Answer{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, passThroughTimeout)
	defer cancel()
	answers := make(chan southbound.Answer, 1)
	request := &listRequest{why: resync.Operator, wantsConnections: wantsConnections, deliver: func(answer southbound.Answer) {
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
		return southbound.Answer{}, d.lists.cancelRequest(request)
	}
}

// maxListRequests bounds the list requests that may wait at one node.
const maxListRequests = 64

var errTooManyRequests = errors.New("too many requests wait for the node")

func (d *listDriver) enqueue(request *listRequest) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.stopCause != nil:
		return ErrNotConnected
	case len(d.requests) >= maxListRequests:
		return fmt.Errorf("node %s: %w", d.id, errTooManyRequests)
	}
	d.requests = append(d.requests, request)
	d.l.linkQueue.Add(d.id)
	return nil
}

// cancelRequest removes a request that was not answered in time, and returns the error for its caller.
func (d *listDriver) cancelRequest(request *listRequest) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.requests = slices.DeleteFunc(d.requests, func(waiting *listRequest) bool { return waiting == request })
	if !slices.ContainsFunc(d.requests, func(waiting *listRequest) bool { return !waiting.wantsConnections }) {
		d.cancelListQuota()
	}
	if len(d.requests) > 0 {
		d.l.linkQueue.Add(d.id) // Wake the driver: the next waiting request may need no memory quota.
	}
	if since, taken := d.slot.TakenSince(); taken {
		return &BusyError{NodeID: d.id, Since: time.Since(since)}
	}
	return &BusyError{NodeID: d.id}
}

// mayServeListRequest reports whether a list request waits, and the memory quota for its answer is granted.
func (d *listDriver) mayServeListRequest(view *fsm.View) bool {
	return len(d.requests) > 0 && (d.requests[0].wantsConnections || d.acquireListQuota(resync.FullRouteListBytes(view, d.group)))
}

// serveListRequest sends the node the oldest waiting list request of an operator or a sibling.
func (d *listDriver) serveListRequest() slot.Next {
	request := d.requests[0]
	d.requests = d.requests[1:]
	d.l.countRead(d.id, request.why)
	list := southbound.Call{ListConnections: request.wantsConnections, ListRoutes: !request.wantsConnections}
	next := d.sendRequest(slot.Request{
		Calls:            []slot.Call{{Call: list, Handle: request.deliver}},
		Then:             func() slot.Next { return slot.Done(slot.Nothing) },
		OnFailure:        request.fail,
		KeepsMemoryQuota: !request.wantsConnections,
	})
	if len(d.requests) > 0 {
		return next.ThenRequeue(slot.Links) // Another list request waits. A pass of either kind serves it.
	}
	return next
}
