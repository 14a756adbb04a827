package northbound

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
)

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
