package fsm

import (
	"cmp"
	"slices"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// bumpLinkRevision gives both ends of a link a new revision (protocol L1), so that the routes over it are
// sent again to both nodes.
func (a *applier) bumpLinkRevision(link *Link) {
	link.SourceRevision, link.DestRevision = a.index(), a.index()
	link.UpdatedAt = a.now()
}

// syncReportedLinks compares a node's links in the state with the connections that it reported at registration
// (protocol A9).
func (a *applier) syncReportedLinks(node *Node, reported []*slimcppb.ReportedLink) {
	incoming := map[string]bool{} // by link id; never iterated
	for _, link := range reported {
		if link.GetIncoming() {
			incoming[link.GetLinkId()] = true
		}
	}
	for _, link := range slices.Collect(a.LinksOf(node.ID)) {
		switch {
		case !link.Live():
			if link.SourceNode == node.ID {
				a.markLinkGone(link)
			}
		case link.SourceNode == node.ID:
			// A node closes its outgoing links before it registers, so this link must be dialled again.
			a.setLinkPending(link, "the source connected anew")
		case !incoming[link.ID] && (link.Status == LinkApplied || link.Status == LinkConnecting):
			a.setLinkPending(link, "the destination no longer holds the connection")
		}
	}
	for _, report := range reported {
		link, ok := a.Link(report.GetLinkId())
		if ok && report.GetIncoming() {
			a.applyClaim(link, node, "")
		}
	}
}

// setLinkPending resets a link to pending with a new revision, so that its source dials it again.
func (a *applier) setLinkPending(old *Link, why string) { a.setLinkPendingAfter(old, why, nil) }

// setLinkPendingAfter is setLinkPending for a reason that quotes a failed dial.
func (a *applier) setLinkPendingAfter(old *Link, why string, failed *slimcppb.FailedDial) {
	link := *old
	link.Status, link.StatusMessage, link.FailedDial, link.Acked = LinkPending, why, failed, false
	a.bumpLinkRevision(&link)
	a.setLink(&link)
}

// claimLink handles a node's report that the connection of a link has arrived (protocol L2).
func (a *applier) claimLink(command *slimcppb.ClaimLink) Result {
	node, _, err := a.advanceSessionSequence(command.GetSession(), command.GetSequence())
	if err != nil {
		return Result{Err: err}
	}
	link, ok := a.Link(command.GetLinkId())
	if !ok || !link.Live() {
		if a.OwnLinkID(command.GetLinkId()) {
			a.requestNodeResync(node.ID) // a link that the state no longer wants: the resync makes its source delete it (protocol L4)
		}
		return Result{Err: ErrUnknownLink}
	}
	a.applyClaim(link, node, command.GetMessageId())
	return Result{LinkID: link.ID}
}

// applyClaim records that a node claims the accepting end of a link. messageID is empty if the claim
// comes from a registration; it then changes nothing if the node is already at that end. Both ends of a
// link send claims, so claims from the source's group are ignored.
func (a *applier) applyClaim(link *Link, node *Node, messageID string) {
	switch {
	case !link.Live(), node.Group == "", node.Group != link.DestGroup:
	case link.DestNode == "":
		a.setLinkApplied(link, node.ID, messageID)
	case link.DestNode == node.ID:
		if messageID != "" && messageID != link.ClaimMessage {
			a.setLinkApplied(link, node.ID, messageID)
		}
	default:
		// Another node has claimed this end before. Only the link's source knows which of the two it is
		// connected to.
		a.changeLink(link, func(l *Link) { l.DisputedBy = node.ID })
		a.changes.Disputes = append(a.changes.Disputes, link.ID)
	}
}

// setLinkApplied marks a link as up, with its accepting end at the node destination.
func (a *applier) setLinkApplied(old *Link, destination, messageID string) {
	link := *old
	link.DestNode = destination
	link.Status, link.StatusMessage, link.FailedDial, link.Acked = LinkApplied, "", nil, true
	link.Failures, link.DisputedBy, link.Tried, link.Exhausted = 0, "", nil, false
	link.ReachedAt, link.Avoided, link.HungAt, link.Unclaimed = a.now(), false, 0, false
	if node, ok := a.Node(destination); ok && node.Drained() && destination != link.EndpointNode && link.MovedFrom != "" {
		link.LastResort = true // the sibling was dialled, but its address has led to the drained node
	}
	link.ClaimMessage = cmp.Or(messageID, link.ClaimMessage)
	a.bumpLinkRevision(&link)
	a.setLink(&link)
}

// applyLinkAck records the result of a dial that the link's source has reported. It ignores a result
// for an older revision of the link (protocol C8).
func (a *applier) applyLinkAck(node *Node, ack *slimcppb.LinkAck) {
	link, ok := a.Link(ack.GetLinkId())
	if !ok || !link.Live() || link.SourceNode != node.ID || link.SourceRevision != ack.GetRevision() ||
		link.Status == LinkApplied {
		return
	}
	changed := *link
	changed.UpdatedAt, changed.HungAt, changed.FailedDial = a.now(), 0, nil
	if ack.GetSuccess() {
		// A successful ack does not confirm the accepting end: a node also acknowledges the dial of a
		// link id whose old connection is still closing (protocol L5).
		changed.Status, changed.StatusMessage, changed.Acked = LinkConnecting, "", true
	} else {
		changed.Status, changed.StatusMessage, changed.Acked = LinkFailed, ack.GetError(), false
		if failed := ack.GetFailedDial(); failed != nil && a.meta.ActiveSchema >= failedDialSchema {
			changed.FailedDial = &slimcppb.FailedDial{Fault: failed.GetFault(), TunnelWithoutProxy: failed.GetTunnelWithoutProxy()}
		}
		changed.Failures++
		changed.Avoided = link.Avoided || a.avoidsAfterFailedDial(link)
	}
	a.setLink(&changed)
}

// applyLinkObservation updates a link from a node's connection list, which shows it as up or down.
func (a *applier) applyLinkObservation(node *Node, seen *slimcppb.LinkObservation) {
	link, ok := a.Link(seen.GetLinkId())
	if !ok || !link.Live() || link.SourceRevision != seen.GetRevision() {
		return
	}
	if link.SourceNode != node.ID {
		if seen.GetDown() != "" && a.SpeaksForSource(link, node.ID) {
			a.setLinkPending(a.withLossRecorded(link), "its source cannot be asked, and its other end has no connection")
		}
		return
	}
	switch what := seen.GetSeen().(type) {
	case *slimcppb.LinkObservation_Down:
		if link.Status == LinkApplied || link.Status == LinkConnecting {
			a.setLinkPending(a.withLossRecorded(link), what.Down)
		}
	case *slimcppb.LinkObservation_Up:
		a.applyLinkUp(link, NodeID(link.DestGroup, what.Up))
	}
}

func (a *applier) applyLinkUp(link *Link, destination string) {
	if node, known := a.Node(destination); !known || node.State != NodePresent {
		return // the destination will report the link when it registers
	}
	switch {
	case link.DestNode != destination, link.Status != LinkApplied:
		a.setLinkApplied(link, destination, "")
	case link.DisputedBy != "":
		a.changeLink(link, func(l *Link) { l.DisputedBy = "" })
	}
}

// replaceLink applies a ReplaceLink command. Depending on the command, it replaces a link by one with a
// new id, so that the source dials again (protocol L3), or retries a failed link with another source,
// endpoint or form of dial (protocol C11).
func (a *applier) replaceLink(command *slimcppb.ReplaceLink) Result {
	link, ok := a.Link(command.GetLinkId())
	switch {
	case !ok:
		return Result{Err: ErrUnknownLink}
	case !link.Live(), link.SourceRevision != command.GetRevision():
		return Result{Err: ErrStale}
	case command.GetFullState():
		return Result{LinkID: a.dialWithFullState(link, command.GetExhausted())}
	case command.GetExhausted():
		return a.markLinkExhausted(link)
	case command.GetSourceNodeId() != "":
		return a.retryLinkWithNodes(link, command)
	}
	if !a.CanReplace(link) {
		return Result{Err: ErrStale} // no new link can be made, and a bad link is better than none
	}
	return Result{LinkID: a.recreateLink(link, command.GetReason())}
}

// dialWithFullState retries a link that no node could establish, this time in a full state, so that the
// node uses its own connection settings. If that fails too, the other sources and endpoints are tried
// again.
func (a *applier) dialWithFullState(old *Link, exhausted bool) string {
	link := *old
	link.FullState, link.Tried, link.Exhausted = true, nil, exhausted || link.Exhausted
	a.setLinkPendingAfter(&link, "dialled with the node's own settings: "+old.StatusMessage, old.FailedDial)
	return link.ID
}

// markLinkExhausted records that the dials of a link have failed for every pair of source node and
// endpoint, or for as many as the leader tries (protocol C11). Dialling goes on as before: the pairs
// are tried again, one after the other.
func (a *applier) markLinkExhausted(old *Link) Result {
	if old.Status != LinkFailed {
		return Result{Err: ErrStale} // a dial or a claim has succeeded meanwhile
	}
	a.changeLink(old, func(l *Link) { l.Exhausted, l.Tried = true, nil })
	return Result{LinkID: old.ID}
}

// inheritLinkState copies Exhausted, Avoided, Losses and MovedFrom from a replaced link to its
// successor. So paths keep avoiding the pair of groups, and the drain of a node keeps waiting for the
// moved link, until a link of the pair is up.
func (a *applier) inheritLinkState(created, former *Link) *Link {
	moving := former.MovedFrom != "" && former.Status != LinkApplied
	avoided := former.Avoided && a.hasSiblingSchema() && a.avoidsAfterFailedDial(former)
	if created == nil || !former.Exhausted && !avoided && !moving && former.Losses.Count == 0 {
		return created
	}
	link := *created
	link.Exhausted, link.Avoided, link.Losses = former.Exhausted, avoided || link.Avoided, former.Losses
	if moving {
		link.MovedFrom = former.MovedFrom
	}
	a.setLink(&link)
	return &link
}

// Attempt returns the string that stands in Link.Tried for one dial: the ids of the dialling and the
// dialled node, joined by "|".
func Attempt(source, dialled string) string { return source + "|" + dialled }

// retryLinkWithNodes retries a link with the source node and the dialled node that the command names.
func (a *applier) retryLinkWithNodes(link *Link, command *slimcppb.ReplaceLink) Result {
	source, foundSource := a.Node(command.GetSourceNodeId())
	dialled, foundDialled := a.Node(command.GetDialledNodeId())
	switch {
	case !foundSource, !foundDialled:
		return Result{Err: ErrUnknownNode}
	case !isPresentAndConnected(source), !isPresentAndConnected(dialled), !a.MayDial(source.Group, dialled.Group),
		pairOf(source.Group, dialled.Group) != pairOf(link.SourceGroup, link.DestGroup):
		return Result{Err: ErrStale}
	}
	rendered, ok := externalEndpointOf(dialled)
	if !ok {
		return Result{Err: ErrStale}
	}
	tried := append(slices.Clone(link.Tried), Attempt(link.SourceNode, link.EndpointNode))
	lastResort := source.Drained() || dialled.Drained()
	if source.Group == link.SourceGroup && rendered == link.endpoint() {
		moved := *link
		moved.EndpointNode, moved.Tried, moved.FullState, moved.LastResort = dialled.ID, tried, false, lastResort
		a.moveLinkSource(&moved, source.ID)
		a.setDialFailureCount(link.ID, link.Failures)
		return Result{LinkID: link.ID}
	}
	a.deleteLink(link, command.GetReason())
	created := a.inheritLinkState(a.newLink(source, dialled), link)
	if created == nil {
		return Result{}
	}
	a.changeLink(created, func(l *Link) { l.Tried, l.LastResort = tried, lastResort })
	a.setDialFailureCount(created.ID, link.Failures)
	return Result{LinkID: created.ID}
}

// setDialFailureCount carries a link's count of failed dials over to its next attempt, so that the back-off
// keeps growing for a pair of groups that cannot be linked.
func (a *applier) setDialFailureCount(linkID string, failures uint32) {
	if link, ok := a.Link(linkID); ok {
		a.changeLink(link, func(l *Link) { l.Failures = failures })
	}
}

func (a *applier) recreateLink(link *Link, reason string) string {
	a.deleteLink(link, reason)
	created := a.inheritLinkState(a.createLink(link.SourceGroup, link.DestGroup, link.SourceNode), link)
	if created == nil {
		return ""
	}
	if a.meta.ActiveSchema >= diagnosisSchema && link.Status == LinkConnecting {
		created = a.changeLink(created, func(l *Link) { l.Unclaimed = true })
	}
	return a.inheritReachability(created, link).ID
}

// inheritReachability copies ReachedAt and Tested to a link's successor if the same group dials the
// same endpoint, so that the endpoint still counts as recently reached and tested (protocol C7).
func (a *applier) inheritReachability(created, former *Link) *Link {
	if created.SourceGroup != former.SourceGroup || created.Endpoint != former.Endpoint {
		return created
	}
	return a.changeLink(created, func(l *Link) { l.ReachedAt, l.Tested = former.ReachedAt, former.Tested })
}

// updateLinksToEndpoint updates the links that dial a node, after its external endpoint has changed or gone.
// A pending or failed link keeps its id and is dialled at the new endpoint. Any other link is replaced,
// since a node does not dial a link id that it already has (protocol L3).
func (a *applier) updateLinksToEndpoint(node *Node) {
	rendered, offered := externalEndpointOf(node)
	for _, peer := range slices.Collect(a.LinkedGroups(node.Group)) {
		link, ok := a.LinkBetween(node.Group, peer)
		if !ok || link.EndpointNode != node.ID {
			continue
		}
		switch {
		case offered && rendered == link.endpoint():
		case offered && a.meta.ActiveSchema >= historySchema && (link.Status == LinkPending || link.Status == LinkFailed):
			a.changeLinkEndpoint(link, rendered)
		default:
			a.recreateLink(link, reasonEndpointChanged)
		}
	}
}

// reasonEndpointChanged is the status message of a link that is dialled again or replaced because of a
// new endpoint.
const reasonEndpointChanged = "the destination's endpoint changed"

// changeLinkEndpoint points a link at another endpoint of the same node. It resets the results of earlier
// dials, which apply only to the old endpoint.
func (a *applier) changeLinkEndpoint(old *Link, to endpoint) {
	link := *old
	link.Endpoint, link.TLSRequired, link.AuthMethod, link.TrustDomain = to.address, to.tlsRequired, to.authMethod, to.trustDomain
	link.ReachedAt, link.Failures, link.Tried, link.FullState = time.Time{}, 0, nil, false
	link.Tested, link.HungAt = false, 0
	a.setLinkPending(&link, reasonEndpointChanged)
}

// deleteLink marks a link as deleted. If its source is connected, that node still has to close the connection.
func (a *applier) deleteLink(old *Link, why string) {
	link := *old
	link.Status, link.StatusMessage, link.FailedDial, link.Acked, link.DisputedBy = LinkDeleted, why, nil, false, ""
	source, known := a.Node(link.SourceNode)
	link.Gone = !known || !source.Connected()
	a.bumpLinkRevision(&link)
	if former, ok := a.deletedLinkBetween(link.SourceGroup, link.DestGroup); ok && former.Gone {
		a.removeLink(former)
	}
	a.setLink(&link)
}

// markLinkGone records that the source has closed a deleted link. The link stays in listings until it is purged.
func (a *applier) markLinkGone(old *Link) {
	a.changeLink(old, func(l *Link) { l.Gone, l.UpdatedAt = true, a.now() })
}

// markDeletedLinksGone marks the deleted links that a node has dialled as gone. A node without a
// session has no outgoing links, or closes them before it registers again.
func (a *applier) markDeletedLinksGone(nodeID string) {
	for _, link := range slices.Collect(a.LinksOf(nodeID)) {
		if link.SourceNode == nodeID && !link.Live() && !link.Gone {
			a.markLinkGone(link)
		}
	}
}

// reassignLinks takes the links of a departing node away from it. An outgoing link keeps its id and
// moves to a sibling. An incoming link is replaced.
func (a *applier) reassignLinks(node *Node) {
	successor := a.pickSibling(node)
	for _, link := range slices.Collect(a.LinksOf(node.ID)) {
		switch {
		case !link.Live():
			if link.SourceNode == node.ID {
				a.markLinkGone(link)
			}
		case link.SourceNode == node.ID && successor != "":
			a.moveLinkSource(link, successor)
		default:
			a.relinkAfterDeparture(link, node.Group)
		}
	}
	for _, peer := range slices.Collect(a.LinkedGroups(node.Group)) {
		link, ok := a.LinkBetween(node.Group, peer)
		if !ok || link.EndpointNode != node.ID {
			continue
		}
		// This link dials the departing node's endpoint. If it is up nevertheless, a sibling of that
		// node has accepted it. The link then stays, even while that sibling is disconnected.
		if link.Status != LinkApplied || successor == "" && a.meta.ActiveSchema < historySchema {
			a.relinkAfterDeparture(link, node.Group)
		}
	}
	if group, ok := a.Group(node.Group); !ok || group.Present == 0 {
		for _, peer := range slices.Collect(a.LinkedGroups(node.Group)) {
			if link, ok := a.LinkBetween(node.Group, peer); ok {
				a.deleteLink(link, "the last node of group "+node.Group+" left")
			}
		}
	}
}

// relinkAfterDeparture deletes a link that ended at a departed node of the group. It creates a new link
// for the pair if both groups still have nodes for it.
func (a *applier) relinkAfterDeparture(link *Link, group string) {
	a.deleteLink(link, "a node at its end left")
	if a.graph.Allowed(group, link.PeerGroup(group)) {
		a.inheritLinkState(a.createLink(link.SourceGroup, link.DestGroup, link.SourceNode), link)
	}
}

// pickSibling returns a random other node of the same group that can take over links, or "" if there is none.
func (a *applier) pickSibling(node *Node) string {
	candidates := a.LinkCandidates(node.Group)
	candidates = preferUndrained(slices.DeleteFunc(candidates, func(n *Node) bool { return n.ID == node.ID }))
	if len(candidates) == 0 {
		return ""
	}
	return candidates[a.randomIndex(len(candidates))].ID
}

// moveLinkSource gives an outgoing link to another node of its group. The link keeps its id, and its
// accepting end must be claimed again.
func (a *applier) moveLinkSource(old *Link, source string) {
	link := *old
	link.SourceNode, link.DestNode = source, ""
	link.Failures, link.ClaimMessage, link.DisputedBy = 0, "", ""
	a.setLinkPending(&link, "moved from "+old.SourceNode)
}

// moveUnconnectedLinks moves the outgoing links that a silent node has not established to a sibling.
// hung has the ids of the links in whose dial the node hangs. They are not moved, since the sibling
// would hang too (protocol C9).
func (a *applier) moveUnconnectedLinks(node *Node, hung []string) {
	successor := a.pickSibling(node)
	for _, link := range slices.Collect(a.LinksOf(node.ID)) {
		switch {
		case link.SourceNode != node.ID || link.Status == LinkApplied:
		case !link.Live():
			if a.hasSiblingSchema() && !link.Gone && slices.Contains(hung, link.ID) { // A hung dial goes on after its link is deleted.
				a.changeLink(link, func(l *Link) { l.HungAt = a.index() })
			}
		case a.hasFlowSchema() && slices.Contains(hung, link.ID):
			a.changeLink(link, func(l *Link) { l.HungAt, l.Avoided = a.index(), a.avoidsAfterFailedDial(link) })
		case successor != "":
			a.moveLinkSource(link, successor)
		}
	}
}

// markLinksTested records that the endpoints of these links have answered the node's test dials (protocol C7).
func (a *applier) markLinksTested(node *Node, ids []string) {
	for _, id := range ids {
		if link, ok := a.Link(id); ok && link.Live() && link.SourceNode == node.ID && !link.Tested {
			a.changeLink(link, func(l *Link) { l.Tested = true })
		}
	}
}

// clearHungDials clears Link.HungAt on the outgoing links of a node that is no longer silent, and
// creates the links that its group lacks.
func (a *applier) clearHungDials(node *Node) {
	for _, link := range slices.Collect(a.LinksOf(node.ID)) {
		if link.SourceNode == node.ID && link.HungAt > 0 {
			a.changeLink(link, func(l *Link) { l.HungAt = 0 })
		}
	}
	a.ensureLinks(node.Group, node.ID)
}

// Withheld reports whether a link must not be dialled: a node hung while dialling it, and neither its
// source nor the dialled node has registered since (protocol C9).
func (v *View) Withheld(link *Link) bool {
	for _, id := range []string{link.SourceNode, link.EndpointNode} {
		if node, ok := v.Node(id); ok {
			if session, _ := node.CommandSession(); session.Epoch > link.HungAt {
				return false
			}
		}
	}
	return link.HungAt > 0
}
