package diagnose

import (
	"cmp"
	"fmt"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/dialfailure"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// unstableRisk is how long after its last loss an unstable link puts messages at risk.
const unstableRisk = time.Minute

// linkFaults runs the checks of a link, which may be deleted.
func (c *checker) linkFaults(link *fsm.Link) (faults Findings) {
	faults.add(c.linkDown(link), c.endGone(link), c.hungDial(link), c.unstable(link), undropped(link))
	return faults
}

// hasDetour reports whether the names of two groups go around their link.
func (c *checker) hasDetour(a, b string) bool { return c.view.Blocked(a, b) && c.view.WayAround(a, b) }

// linkDown finds a live link that is not up, or whose end is disputed.
func (c *checker) linkDown(link *fsm.Link) *Finding {
	if !link.Live() || link.Status == fsm.LinkApplied && link.DisputedBy == "" {
		return nil
	}
	var f *Finding
	state := c.linkState(link)
	lasting := !c.isRecent(link.UpdatedAt) || hasFailed(link) || link.Unclaimed
	switch reason, keyFault := c.linkReason(link), c.keyFault(link); {
	case keyFault != nil:
		f = keyFault
		f.Details = state
	case reason == slimcppb.Reason_REASON_LINK_FAILED:
		f = failedDial(link, state)
		c.adviseOnMTLS(f, link)
	case reason == slimcppb.Reason_REASON_LINK_UNCLAIMED && link.Unclaimed:
		f = aboutLink(reason, link, "node %s connects to %s again and again, but no node of group %s gets the connection",
			link.SourceNode, shown(link.Endpoint), link.DestGroup).
			withRemedy("check that the external_endpoint of node %s leads to its own group", link.EndpointNode)
		f.Details = state
	default:
		f = aboutLink(reason, link, "link %s of groups %s and %s is %v: %s", link.ID, link.SourceGroup, link.DestGroup, link.Status, state[0])
		f.Details = state[1:]
		if !lasting {
			f.Impact = None
		}
	}
	for _, id := range []string{link.SourceNode, link.EndpointNode} {
		if node, ok := c.node(id); ok && c.absence(node) != nil {
			f.dueTo(ofNode(id))
		}
	}
	if c.hasDetour(link.SourceGroup, link.DestGroup) {
		f.withImpact(None).withDetail("messages go around it")
	}
	return f
}

// hasFailed reports whether a dial has failed since the link was last up.
func hasFailed(link *fsm.Link) bool {
	return link.Failures > 0 || len(link.Tried) > 0 || link.Exhausted
}

// linkReason is the reason of a live link that does not work. A failed or unclaimed link is pending
// whenever it is tried again. It keeps its reason meanwhile, or an alert would begin to wait anew each time.
func (c *checker) linkReason(link *fsm.Link) slimcppb.Reason {
	switch {
	case link.DisputedBy != "":
		return slimcppb.Reason_REASON_LINK_DISPUTED
	case link.Status == fsm.LinkConnecting:
		return slimcppb.Reason_REASON_LINK_UNCLAIMED
	case link.Status == fsm.LinkFailed, hasFailed(link) && c.notDialledReason(link) == "":
		return slimcppb.Reason_REASON_LINK_FAILED
	case link.Unclaimed && c.notDialledReason(link) == "":
		return slimcppb.Reason_REASON_LINK_UNCLAIMED
	}
	return slimcppb.Reason_REASON_LINK_PENDING
}

func failedDial(link *fsm.Link, history []string) *Finding {
	kind, why := dialfailure.In(link.StatusMessage), link.StatusMessage
	if link.Status != fsm.LinkFailed {
		why = "earlier dials have failed, and it is trying again"
	}
	f := aboutLink(slimcppb.Reason_REASON_LINK_FAILED, link, "node %s cannot link to group %s at %s: %s",
		link.SourceNode, link.DestGroup, shown(link.Endpoint), cmp.Or(string(kind), why))
	f.withDetail("link %s is %v", link.ID, link.Status)
	f.Details = append(f.Details, history...)
	switch {
	case kind == dialfailure.NoAnswer:
		f.withRemedy("check the firewall, DNS, and the external_endpoint of node %s", link.EndpointNode)
		if link.NeedsCredentials() {
			f.withDetail("if only the node's file names its proxy, set enforce_node_connection.test_dials to false")
		}
		f.withDetail("the node does not say which step has failed, so a failed lookup and a proxy's refusal look the same")
		if link.TLSRequired {
			f.withDetail("so do a port without TLS, and a load balancer that sends PROXY headers")
		}
		f.withDetail("if its name takes more than 8 s to look up, set enforce_node_connection.timeout")
	case kind == dialfailure.Refused && link.TLSRequired:
		f.withRemedy("check the certificates: their CAs, names and dates; the log of node %s has the error", link.SourceNode).
			withDetail("other credentials or another tls_version in the node's outbound_clients look the same").
			withDetail("so does node %s, if it is stopping or hangs", link.EndpointNode)
	case kind == dialfailure.Refused:
		f.withRemedy("check that the port leads to node %s, and which credentials that asks for", link.EndpointNode)
	default:
		adviseOnStep(f, link, kind)
	}
	return f
}

// adviseOnStep gives the remedy for the step at which the sidecar of the dialling node has failed (protocol C17).
func adviseOnStep(f *Finding, link *fsm.Link, step dialfailure.Kind) {
	const tunnel = `set "tunnel: true" in the sidecar of node %s, and make that sidecar the proxy in the node's outbound_clients`
	switch source, dialled := link.SourceNode, link.EndpointNode; step {
	case dialfailure.Lookup:
		f.withRemedy("check the name servers of node %s, and the name in the external_endpoint of node %s", source, dialled).
			withDetail("if a lookup takes more than 8 s, set enforce_node_connection.timeout")
	case dialfailure.Silent, dialfailure.Closed:
		f.withRemedy("check the firewall, and the external_endpoint of node %s", dialled)
	case dialfailure.Handshake:
		f.withRemedy("check that this address leads to a port of node %s with TLS, and that a load balancer there "+
			"passes TCP through, has a backend, and sends no PROXY header", dialled)
	case dialfailure.ProxyLogin:
		f.withRemedy(tunnel+"; the sidecar needs the right login in its HTTPS_PROXY", source)
	case dialfailure.NoProxyIgnored:
		f.withRemedy("name the host in the node's NO_PROXY, without * or a port; or "+tunnel, source)
	case dialfailure.ProxyUnset:
		f.withRemedy(`give the sidecar of node %s HTTPS_PROXY, since with "tunnel: true" the node's own variables do not count`, source).
			withDetail("if that site needs no proxy, check that node %s runs and can be reached at this address", dialled)
	case dialfailure.ProxyFails:
		f.withRemedy("check that the proxy of node %s runs, allows CONNECT to this port, and reaches this address", source)
	case dialfailure.Slow:
		f.withRemedy("check the name servers and the line of node %s; if it lasts, set enforce_node_connection.timeout", source)
	case dialfailure.NodeAlone:
		f.withRemedy("give node %s the proxy variables of its sidecar; its log has the error", source)
	}
	onlyDirectly := step == dialfailure.Lookup || step == dialfailure.Silent || step == dialfailure.Closed
	if onlyDirectly && link.NeedsCredentials() {
		f.withDetail("if only the node's file names its proxy, set enforce_node_connection.test_dials to false")
	}
}

// endGone finds a link that the state has as up, and that has lost an end. An accepting node that has
// only lost its replica keeps its links, and so does a held node.
func (c *checker) endGone(link *fsm.Link) *Finding {
	if link.Status != fsm.LinkApplied {
		return nil
	}
	for _, id := range []string{link.SourceNode, link.DestNode} {
		node, ok := c.node(id)
		if !ok || node.Connected() || node.HasSidecar() {
			continue
		}
		if id == link.SourceNode || node.LastSession.Reason == slimcppb.LossReason_LOSS_REASON_ENDED {
			return aboutLink(slimcppb.Reason_REASON_LINK_END_GONE, link, "link %s of groups %s and %s is probably down: node %s at its end is not connected",
				link.ID, link.SourceGroup, link.DestGroup, id).dueTo(ofNode(id))
		}
	}
	return nil
}

// hungDial finds a node that hangs, or hung, in the dial of a link.
func (c *checker) hungDial(link *fsm.Link) *Finding {
	if link.Gone || link.HungAt == 0 { // A dial goes on after its link was removed.
		return nil
	}
	const mend = "give that endpoint a certificate that the node trusts, and the node's tls_version"
	var f *Finding
	switch source, ok := c.node(link.SourceNode); {
	case ok && source.Silent:
		f = aboutNode(slimcppb.Reason_REASON_NODE_HUNG, source, "node %s hangs in a dial to %s and takes no routes", source.ID, shown(push.EndpointURL(link))).
			withRemedy(mend).withDetail("or restart all nodes of its group with a bounded backoff in their outbound_clients")
	case link.Live() && c.view.Withheld(link):
		f = aboutLink(slimcppb.Reason_REASON_NODE_HUNG, link, "node %s does not dial %s, since a peer hung in that dial", link.SourceNode, shown(push.EndpointURL(link))).
			withRemedy(mend+", then restart this node or node %s", link.EndpointNode)
	default:
		return nil
	}
	return f.in(link.SourceGroup, link.DestGroup)
}

// unstable finds a link that is lost again and again while its nodes are well (protocol L6). A node that
// is not well has a finding of its own.
func (c *checker) unstable(link *fsm.Link) *Finding {
	if !link.Live() || !link.Losses.Unstable(c.now) {
		return nil
	}
	for _, id := range []string{cmp.Or(link.Losses.Source, link.SourceNode), link.Losses.Node} {
		if node, ok := c.node(id); !ok || c.absence(node) != nil || node.IsAside() {
			return nil
		}
	}
	f := aboutLink(slimcppb.Reason_REASON_LINK_UNSTABLE, link, "the link of groups %s and %s was lost %d times while its nodes kept running, last at %s",
		link.SourceGroup, link.DestGroup, link.Losses.Count, c.at(link.Losses.Last)).
		withDetail("on a slow line pings wait behind the data, so lengthen enforce_node_connection.groups.GROUP.keepalive for one of the two, "+
			"and the keepalive of the server of node %s", link.Losses.Node)
	if c.now.Sub(link.Losses.Last) > unstableRisk {
		f.Impact = None
	}
	return f
}

// undropped finds a deleted link that its source still has. If its routes do harm, they are stale.
func undropped(link *fsm.Link) *Finding {
	if link.Live() || link.Gone {
		return nil
	}
	return aboutLink(slimcppb.Reason_REASON_REMOVAL_PENDING, link,
		"node %s still holds the deleted link %s: %s", link.SourceNode, link.ID, link.StatusMessage).withImpact(None)
}

// linkState says where a live link stands, one fact a line.
func (c *checker) linkState(link *fsm.Link) (lines []string) {
	say := func(text string, args ...any) { lines = append(lines, fmt.Sprintf(text, args...)) }
	switch link.Status {
	case fsm.LinkPending:
		if reason := c.notDialledReason(link); reason != "" {
			say("it has waited to be dialled by node %s since %s: %s", link.SourceNode, c.at(link.UpdatedAt), reason)
		} else {
			say("node %s has been dialling since %s", link.SourceNode, c.at(link.UpdatedAt))
		}
		if link.StatusMessage != "" {
			say("reason for dialling: %s", link.StatusMessage)
		}
	case fsm.LinkConnecting:
		say("node %s acknowledged the dial; since %s no node of group %s has claimed the connection",
			link.SourceNode, c.at(link.UpdatedAt), link.DestGroup)
	case fsm.LinkFailed:
		say("it was dialled at %s and failed, %d in a row: %s", c.at(link.UpdatedAt), link.Failures, link.StatusMessage)
		if wait := dialfailure.RedialWait(link.Failures, push.Isolated(c.view, link.SourceNode)); wait < dialfailure.BackOff(link.Failures) {
			say("node %s has no working link, so it tries again %v after each failure, and not all are counted", link.SourceNode, wait)
		} else {
			say("the next try is due at %s", link.UpdatedAt.Add(wait).UTC().Format(time.RFC3339))
		}
	case fsm.LinkApplied:
		say("it has been up since %s, from node %s to node %s", c.at(link.UpdatedAt), link.SourceNode, link.DestNode)
	}
	if len(link.Tried) > 0 {
		say("other ways to dial it that failed before: %d", len(link.Tried))
	}
	if link.Exhausted {
		say("every way to dial it has failed, and it has been down since")
	}
	if link.FullState {
		say("as a last resort, the node dials it with the settings in its own file")
	}
	if link.DisputedBy != "" {
		say("its end at node %s is disputed by node %s; the connection list of node %s will tell",
			link.DestNode, link.DisputedBy, link.SourceNode)
	}
	return lines
}

// notDialledReason says why a pending link is not dialled now, empty if it is.
func (c *checker) notDialledReason(link *fsm.Link) string {
	source, ok := c.node(link.SourceNode)
	switch group, _ := c.view.Group(link.DestGroup); {
	case !ok || !source.Connected():
		return "the node is not connected"
	case source.Silent:
		return "the node does not answer"
	case c.view.Withheld(link):
		return "a peer hung in that dial"
	case group == nil || group.Connected == 0:
		return fmt.Sprintf("group %s has no connected node", link.DestGroup)
	}
	return ""
}
