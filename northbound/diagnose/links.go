package diagnose

import (
	"cmp"
	"fmt"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/dialfailure"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// unstableRiskPeriod is how long after its last loss an unstable link puts messages at risk.
const unstableRiskPeriod = time.Minute

// linkFaults runs all checks of a link, which may be a deleted link.
func (c *checker) linkFaults(link *fsm.Link) (faults Findings) {
	faults.add(c.checkLinkDown(link), c.checkLinkEndGone(link), c.checkHungDial(link), c.checkUnstableLink(link), checkDeletedLink(link))
	return faults
}

// hasDetour reports whether routes avoid the link of two groups because it does not work, and another
// path joins the groups.
func (c *checker) hasDetour(a, b string) bool { return c.view.Blocked(a, b) && c.view.Detour(a, b) }

// checkLinkDown finds a wanted link that is not up, or whose accepting end two nodes claim.
func (c *checker) checkLinkDown(link *fsm.Link) *Finding {
	if !link.Live() || link.Status == fsm.LinkApplied && link.DisputedBy == "" {
		return nil
	}
	var f *Finding
	state := c.describeLinkState(link)
	lasting := !c.isRecent(link.UpdatedAt) || hasFailedDial(link) || link.Unclaimed
	switch reason, keyFault := c.linkReason(link), c.checkLinkKeys(link); {
	case keyFault != nil:
		f = keyFault
		f.Details = state
	case reason == slimcppb.Reason_REASON_LINK_FAILED:
		f = failedDialFinding(link, state)
		c.adviseOnSidecarDial(f, link)
		if dialfailure.Of(link).TunnelWithoutProxy {
			f.Remedy += fmt.Sprintf("; if node %s needs a proxy, give its sidecar HTTPS_PROXY", link.SourceNode)
		}
		c.adviseOnDialledNode(f, link)
	case reason == slimcppb.Reason_REASON_LINK_UNCLAIMED && link.Unclaimed:
		f = linkFinding(reason, link, "node %s connects to %s again and again, but no node of group %s gets the connection",
			link.SourceNode, shortenValue(link.Endpoint), link.DestGroup).
			withRemedy("check that the external_endpoint of node %s leads to its own group", link.EndpointNode)
		f.Details = state
	default:
		f = linkFinding(reason, link, "link %s of groups %s and %s is %v: %s", link.ID, link.SourceGroup, link.DestGroup, link.Status, state[0])
		f.Details = state[1:]
		if !lasting {
			f.Impact = None
		}
	}
	for _, id := range []string{link.SourceNode, link.EndpointNode} {
		if node, ok := c.cachedNode(id); ok && c.checkNodeUnavailable(node) != nil {
			f.withRelated(nodeSubject(id))
		}
	}
	if c.hasDetour(link.SourceGroup, link.DestGroup) {
		f.withImpact(None).withDetail("messages go around it")
	}
	return f
}

// isLinkNotUp reports whether a finding says that a link is pending, unclaimed or failed.
func isLinkNotUp(f *Finding) bool {
	return f.Reason == slimcppb.Reason_REASON_LINK_PENDING || f.Reason == slimcppb.Reason_REASON_LINK_UNCLAIMED ||
		f.Reason == slimcppb.Reason_REASON_LINK_FAILED
}

// adviseOnDialledNode puts a step before the remedy of a failed dial if the dialled node is not connected,
// or has just restarted. The dial has then probably failed only because that node was down.
func (c *checker) adviseOnDialledNode(f *Finding, link *fsm.Link) {
	node, ok := c.cachedNode(link.EndpointNode)
	switch otherwise := cmp.Or(f.Remedy, reasons[f.Reason].remedy); {
	case !ok || !suggestsStoppedNode(dialfailure.Of(link).Kind):
	case !node.Connected():
		f.withRemedy("check that node %s runs, since it is not connected; if it does, %s", node.ID, otherwise)
	case node.StartedAt.After(node.CreatedAt) && c.isRecent(node.StartedAt):
		f.withRemedy("wait, since node %s has just restarted; if this lasts, %s", node.ID, otherwise)
	}
}

// suggestsStoppedNode reports whether a dialled node that is stopping or down can cause this kind of dial failure.
func suggestsStoppedNode(kind dialfailure.Kind) bool {
	return suggestsClosedPort(kind) || kind == dialfailure.Refused || kind == dialfailure.Silent
}

// hasFailedDial reports whether a dial has failed since the link was last up.
func hasFailedDial(link *fsm.Link) bool {
	return link.Failures > 0 || len(link.Tried) > 0 || link.Exhausted
}

// linkReason returns the reason code for a wanted link that does not work. A link that has failed, or
// that no node has claimed, has the status pending during each retry, but keeps its reason code
// meanwhile. Otherwise each retry would restart the timer of an alert.
func (c *checker) linkReason(link *fsm.Link) slimcppb.Reason {
	switch {
	case link.DisputedBy != "":
		return slimcppb.Reason_REASON_LINK_DISPUTED
	case link.Status == fsm.LinkConnecting:
		return slimcppb.Reason_REASON_LINK_UNCLAIMED
	case link.Status == fsm.LinkFailed, hasFailedDial(link) && c.notDialledReason(link) == "":
		return slimcppb.Reason_REASON_LINK_FAILED
	case link.Unclaimed && c.notDialledReason(link) == "":
		return slimcppb.Reason_REASON_LINK_UNCLAIMED
	}
	return slimcppb.Reason_REASON_LINK_PENDING
}

func failedDialFinding(link *fsm.Link, history []string) *Finding {
	kind, why := dialfailure.Of(link).Kind, link.StatusMessage
	if kind != dialfailure.Unknown {
		why = kind.String()
	} else if link.Status != fsm.LinkFailed {
		why = "earlier dials have failed, and it is trying again"
	}
	f := linkFinding(slimcppb.Reason_REASON_LINK_FAILED, link, "node %s cannot link to group %s at %s: %s",
		link.SourceNode, link.DestGroup, shortenValue(link.Endpoint), why)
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
		adviseOnFailedDialStep(f, link, kind)
	}
	return f
}

// adviseOnFailedDialStep sets the remedy for the step of the dial at which the dialling node's sidecar has failed
// (protocol C17).
func adviseOnFailedDialStep(f *Finding, link *fsm.Link, step dialfailure.Kind) {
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
	case dialfailure.TunnelOff:
		f.withRemedy(`restart node %s and its sidecar; if it lasts, set "tunnel: true" in the sidecar, `+
			`or remove the proxy from the node's outbound_clients`, source)
	case dialfailure.ProxyFails:
		f.withRemedy("check that the proxy of node %s runs, allows CONNECT to this port, and reaches this address", source)
	case dialfailure.Slow:
		f.withRemedy("check the name servers and the line of node %s; if it lasts, set enforce_node_connection.timeout", source)
	case dialfailure.OnlyNodeFails:
		f.withRemedy("give node %s the proxy variables of its sidecar; its log has the error", source)
	}
	onlyDirectly := step == dialfailure.Lookup || step == dialfailure.Silent || step == dialfailure.Closed
	if onlyDirectly && link.NeedsCredentials() {
		f.withDetail("if only the node's file names its proxy, set enforce_node_connection.test_dials to false")
	}
}

// checkLinkEndGone finds a link that is up in the state, but has lost the node at one end. An accepting
// node that has only lost its replica keeps its links, and so does a node with a sidecar.
func (c *checker) checkLinkEndGone(link *fsm.Link) *Finding {
	if link.Status != fsm.LinkApplied {
		return nil
	}
	for _, id := range []string{link.SourceNode, link.DestNode} {
		node, ok := c.cachedNode(id)
		if !ok || node.Connected() || node.HasSidecar() {
			continue
		}
		if id == link.SourceNode || node.LastSession.Reason == slimcppb.LossReason_LOSS_REASON_ENDED {
			return linkFinding(slimcppb.Reason_REASON_LINK_END_GONE, link, "link %s of groups %s and %s is probably down: node %s at its end is not connected",
				link.ID, link.SourceGroup, link.DestGroup, id).withRelated(nodeSubject(id))
		}
	}
	return nil
}

// checkHungDial finds a node that hangs, or hung, in the dial of a link.
func (c *checker) checkHungDial(link *fsm.Link) *Finding {
	if link.Gone || link.HungAt == 0 { // a deleted link is still checked, since the node's dial goes on after the deletion
		return nil
	}
	const mend = "give that endpoint a certificate that the node trusts, and the node's tls_version"
	var f *Finding
	switch source, ok := c.cachedNode(link.SourceNode); {
	case ok && source.Silent:
		f = nodeFinding(slimcppb.Reason_REASON_NODE_HUNG, source, "node %s hangs in a dial to %s and takes no routes", source.ID, shortenValue(push.EndpointURL(link))).
			withRemedy(mend).withDetail("or restart all nodes of its group with a bounded backoff in their outbound_clients")
	case link.Live() && c.view.Withheld(link):
		f = linkFinding(slimcppb.Reason_REASON_NODE_HUNG, link, "node %s does not dial %s, since a peer hung in that dial", link.SourceNode, shortenValue(push.EndpointURL(link))).
			withRemedy(mend+", then restart this node or node %s", link.EndpointNode)
	default:
		return nil
	}
	return f.withGroups(link.SourceGroup, link.DestGroup)
}

// checkUnstableLink finds a link that is lost repeatedly while its nodes are healthy (protocol L6). An
// unhealthy node has a finding of its own.
func (c *checker) checkUnstableLink(link *fsm.Link) *Finding {
	if !link.Live() || !link.Losses.Unstable(c.now) {
		return nil
	}
	for _, id := range []string{cmp.Or(link.Losses.Source, link.SourceNode), link.Losses.Node} {
		if node, ok := c.cachedNode(id); !ok || c.checkNodeUnavailable(node) != nil || node.IsAside() {
			return nil
		}
	}
	f := linkFinding(slimcppb.Reason_REASON_LINK_UNSTABLE, link, "the link of groups %s and %s was lost %d times while its nodes kept running, last at %s",
		link.SourceGroup, link.DestGroup, link.Losses.Count, c.formatTime(link.Losses.Last)).
		withDetail("on a slow line pings wait behind the data, so lengthen enforce_node_connection.groups.GROUP.keepalive for one of the two, "+
			"and the keepalive of the server of node %s", link.Losses.Node)
	if c.now.Sub(link.Losses.Last) > unstableRiskPeriod {
		f.Impact = None
	}
	return f
}

// checkDeletedLink finds a deleted link that its source node still has. The finding has no impact:
// harmful routes over the link are reported as stale routes.
func checkDeletedLink(link *fsm.Link) *Finding {
	if link.Live() || link.Gone {
		return nil
	}
	return linkFinding(slimcppb.Reason_REASON_REMOVAL_PENDING, link,
		"node %s still holds the deleted link %s: %s", link.SourceNode, link.ID, link.StatusMessage).withImpact(None)
}

// describeLinkState describes the state of a link that is not deleted, one fact per line.
func (c *checker) describeLinkState(link *fsm.Link) (lines []string) {
	addLine := func(text string, args ...any) { lines = append(lines, fmt.Sprintf(text, args...)) }
	switch link.Status {
	case fsm.LinkPending:
		if reason := c.notDialledReason(link); reason != "" {
			addLine("it has waited to be dialled by node %s since %s: %s", link.SourceNode, c.formatTime(link.UpdatedAt), reason)
		} else {
			addLine("node %s has been dialling since %s", link.SourceNode, c.formatTime(link.UpdatedAt))
		}
		if link.StatusMessage != "" {
			addLine("reason for dialling: %s", link.StatusMessage)
		}
	case fsm.LinkConnecting:
		addLine("node %s acknowledged the dial; since %s no node of group %s has claimed the connection",
			link.SourceNode, c.formatTime(link.UpdatedAt), link.DestGroup)
	case fsm.LinkFailed:
		addLine("it was dialled at %s and failed, %d in a row: %s", c.formatTime(link.UpdatedAt), link.Failures, link.StatusMessage)
		if wait := dialfailure.RedialWait(link.Failures, push.Isolated(c.view, link.SourceNode)); wait < dialfailure.BackOff(link.Failures) {
			addLine("node %s has no working link, so it tries again %v after each failure, and not all are counted", link.SourceNode, wait)
		} else {
			addLine("the next try is due at %s", link.UpdatedAt.Add(wait).UTC().Format(time.RFC3339))
		}
	case fsm.LinkApplied:
		addLine("it has been up since %s, from node %s to node %s", c.formatTime(link.UpdatedAt), link.SourceNode, link.DestNode)
	}
	if len(link.Tried) > 0 {
		addLine("other ways to dial it that failed before: %d", len(link.Tried))
	}
	if link.Exhausted {
		addLine("every way to dial it has failed, and it has been down since")
	}
	if link.FullState {
		addLine("as a last resort, the node dials it with the settings in its own file")
	}
	if link.DisputedBy != "" {
		addLine("its end at node %s is disputed by node %s; the connection list of node %s will tell",
			link.DestNode, link.DisputedBy, link.SourceNode)
	}
	return lines
}

// notDialledReason returns why a pending link is not being dialled, or "" if it is.
func (c *checker) notDialledReason(link *fsm.Link) string {
	source, ok := c.cachedNode(link.SourceNode)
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
