package northbound

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
)

// linksWithMTLS reports whether a node's links have mTLS by its sidecar (protocol H6). The node itself
// knows nothing of that, and reports a listener without authentication.
func linksWithMTLS(view *fsm.View, node *fsm.Node) bool {
	if external, accepts := node.ExternalDetail(); accepts {
		return external.MTLS
	}
	// A site that only dials has a key. That is of no use at an endpoint which does not ask for it.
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
