package reconciler

import (
	"context"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// AskSidecar sends a node's sidecar a note, and returns its answer, which is nil if the node has no
// sidecar. It blocks until the context ends at most. The node never sees the note, so the call does
// not wait for the node's driver.
func (r *Reconciler) AskSidecar(ctx context.Context, nodeID string, question *slimcppb.SidecarNote) (*slimcppb.SidecarNote, error) {
	d, err := r.driverOf(nodeID)
	if err != nil {
		return nil, err
	}
	answers := make(chan southbound.Answer, 1)
	call := southbound.Call{NodeID: nodeID, Session: d.session.Name, Term: d.l.term, Command: note.Attach(&controllerpb.ConfigurationCommand{}, question)}
	d.l.Nodes.Call(call, func(answer southbound.Answer) { answers <- answer })
	select {
	case answer := <-answers:
		return note.Of(answer.Ack), answer.Err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// managesLink reports whether a connection with that link id is the control plane's, so that the driver
// removes it and its routes if the state does not know them. That is so for the ids of this cluster. At
// a node with a sidecar it is also so for the ids of another cluster, since that node keeps what the
// other cluster made it dial (protocol H2).
func (d *driverState) managesLink(view *fsm.View, linkID string) bool {
	return view.OwnLinkID(linkID) || d.session.HasSidecar && fsm.IsLinkID(linkID)
}

// streamPredatesSession reports whether the node's own stream is older than this session, so that the
// node can still delete the routes that it had before (protocol N6). That includes a second process
// with the node's id, whose stream has stayed open while the other process got the commands.
func (d *driverState) streamPredatesSession() bool {
	return d.initialCommandStage == stageContinued || d.session.Continued || d.session.Duplicate
}
