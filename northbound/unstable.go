package northbound

import (
	"fmt"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// unstableWarnings records the links that are lost again and again, and returns their texts.
func (e *explainer) unstableWarnings() (lines []string) {
	for link := range e.view.Links() {
		if text := e.unstable(link); text != "" {
			lines = append(lines, e.warning(slimcppb.Reason_REASON_LINK_UNSTABLE, text, link.SourceGroup, link.DestGroup))
		}
	}
	return lines
}

// unstable says that a link is lost again and again while its nodes are well, and what to do; empty
// if it is not (protocol L6). A node that is not well has a finding of its own.
func (e *explainer) unstable(link *fsm.Link) string {
	if !link.Live() || !link.Losses.Unstable(e.now) {
		return ""
	}
	for _, id := range []string{link.SourceNode, link.Losses.Node} {
		if node, ok := e.view.Node(id); !ok || e.nodeTrouble(node) != "" {
			return ""
		}
	}
	return fmt.Sprintf("the link of groups %s and %s was lost %d times while its nodes stayed connected, last at %s: "+
		"on a slow line pings wait behind the data, so lengthen enforce_node_connection.groups.GROUP.keepalive for one of the two, "+
		"and the keepalive of the server of node %s",
		link.SourceGroup, link.DestGroup, link.Losses.Count, e.at(link.Losses.Last), link.Losses.Node)
}
