package rows

import (
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	"github.com/slim-cp/slim-cp/northbound/watch"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// drained marks a node that an operator has drained.
const drained = "drained"

// NodeState returns the row of a node with only its state, its marks and its sidecar. report is that of
// the sidecar, and may be nil.
func NodeState(node *fsm.Node, report *slimcppb.SidecarReport) *slimcppb.NodeRow {
	row := &slimcppb.NodeRow{State: watch.NodeState(node), SidecarVersion: diagnose.SidecarVersion(node.HasSidecar(), report)}
	if mark := diagnose.CutOffMark(node); mark != "" {
		row.Marks = append(row.Marks, mark)
	}
	if node.Drained() {
		row.Marks = append(row.Marks, drained)
	}
	if diagnose.IsOnlyCutOff(node) && !node.LastSession.At.IsZero() {
		row.CutOffSinceUnixNanos = node.LastSession.At.UnixNano()
	}
	return row
}

// Node returns the whole row of a node, whose entry in upstream's API is given.
func Node(view *fsm.View, node *fsm.Node, entry *controlplanepb.NodeEntry, report *slimcppb.SidecarReport) *slimcppb.NodeRow {
	row := NodeState(node, report)
	row.Entry, row.Mtls = entry, usesMTLSForLinks(view, node)
	row.Auth = authOf(ShownListener(entry), row.GetMtls())
	return row
}

// ReturnedNode returns the row of a node that has a stream to this replica, although the state does not
// say so yet. What the state knows from the node's earlier session still holds.
func ReturnedNode(view *fsm.View, entry *controlplanepb.NodeEntry) *slimcppb.NodeRow {
	node, known := view.Node(entry.GetId())
	if !known {
		return NodeOfEntry(entry)
	}
	row := Node(view, node, entry, nil)
	row.State, row.Marks, row.CutOffSinceUnixNanos = Connected, slices.DeleteFunc(row.GetMarks(), func(mark string) bool { return mark != drained }), 0
	return row
}

// NodeOfEntry returns the row of a node of which only upstream's entry is known.
func NodeOfEntry(entry *controlplanepb.NodeEntry) *slimcppb.NodeRow {
	state := "UNKNOWN"
	switch entry.GetStatus() {
	case controlplanepb.NodeStatus_NODE_STATUS_CONNECTED:
		state = Connected
	case controlplanepb.NodeStatus_NODE_STATUS_NOT_CONNECTED:
		state = "DISCONNECTED"
	}
	return &slimcppb.NodeRow{Entry: entry, State: state, Auth: authOf(ShownListener(entry), false)}
}

// ShownListener returns the listener that stands for a node: the one that other groups dial, or else the
// first. It is nil if the node has none.
func ShownListener(entry *controlplanepb.NodeEntry) *controllerpb.ConnectionDetails {
	all := entry.GetConnections()
	if len(all) == 0 {
		return nil
	}
	return all[max(0, slices.IndexFunc(all, func(d *controllerpb.ConnectionDetails) bool { return d.GetExternalEndpoint() != "" }))]
}

// authOf says how a node's links are authenticated. If no other group dials the listener, mTLS protects
// only the links that the node dials.
func authOf(listener *controllerpb.ConnectionDetails, mtls bool) string {
	method := strings.TrimPrefix(listener.GetAuthMethod().String(), "AUTH_METHOD_")
	switch {
	case !mtls && listener == nil:
		return ""
	case !mtls:
		return method
	}
	text := "MTLS"
	if listener.GetExternalEndpoint() == "" {
		text += " (dials only)"
	}
	if listener.GetAuthMethod() != controllerpb.AuthMethod_AUTH_METHOD_NONE {
		text += ", " + method
	}
	return text
}

// usesMTLSForLinks reports whether a node's sidecar secures its links with mTLS (protocol H6). The node
// itself is unaware of that, and reports a listener without authentication.
func usesMTLSForLinks(view *fsm.View, node *fsm.Node) bool {
	if external, accepts := node.ExternalDetail(); accepts {
		return external.MTLS
	}
	// A node that only dials uses mTLS if its sidecar gives it a key for links, and every endpoint that
	// it dials requests that key.
	session, connected := node.CommandSession()
	return connected && session.LinkKey && !slices.ContainsFunc(view.GatewayLinks(node), func(link *fsm.Link) bool {
		dialled, known := view.Node(link.EndpointNode)
		if !known {
			return true
		}
		external, _ := dialled.ExternalDetail()
		return !external.MTLS
	})
}
