package reconciler

import (
	"maps"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/dialfailure"
	"github.com/slim-cp/slim-cp/internal/shorten"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/linkstate"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// linkDriver is the part of a driver that has the node dial and end links.
type linkDriver struct {
	*target
	// routes is needed because links carry routes: a full state names both, and routes go before their connection.
	routes *routeDriver

	pace pace
	// redialBy is the time until which a redial leaves the slot to routes. It is zero if none waits.
	redialBy time.Time
	// isolated says that the node had no working link at the last pass.
	isolated bool
	// awaitedBytes is the size of a dial's full state that has found no room in the budget of memory, or 0.
	awaitedBytes int
}

// linkPlan is one command about links (protocol C4).
type linkPlan struct {
	deletes []string
	creates []*fsm.Link
	// gone are deleted links that the node does not hold.
	gone []string
	// untested is a link that stands and whose endpoint is to be tested; nil if there is none.
	untested *fsm.Link
	// keepsForFarEnd: the deletions wait for the group at their other end, and the dials with them.
	keepsForFarEnd bool
	// links counts all links of the node, and due are those that it has to dial, in this command or a later one.
	links int
	due   []*fsm.Link
	// redialBy is the driver's next value of that field.
	redialBy time.Time
	linkEffects
}

// reconcile sends the next difference between the links that the node has dialled and those that it should have.
func (d *linkDriver) reconcile(view *fsm.View) slot.Next {
	d.isolated = push.Isolated(view, d.id)
	plan := d.planLinks(view)
	d.pace.links = plan.links
	d.pace.planned(plan, plan.due)
	d.redialBy = plan.redialBy
	d.applyEffects(view, plan.linkEffects)
	if withdrawn := d.routesToWithdraw(view, plan.deletes); len(withdrawn.deletes) > 0 {
		return d.routes.deleteRoutes(slot.Links, withdrawn)
	}
	if plan.keepsForFarEnd {
		return slot.Idle()
	}
	// Only in an increment can a dial be bounded, so what fits into one goes first
	// and what needs credentials follows alone.
	dials := plan.creates
	plan.creates = slices.DeleteFunc(slices.Clone(dials), (*fsm.Link).NeedsCredentials)
	switch {
	case len(plan.deletes)+len(plan.creates) > 0:
		return d.sendLinks(view, plan)
	case len(dials) > 0:
		return d.dialUnbounded(view, dials[0])
	case len(plan.gone)+len(d.newlyTested(view)) > 0:
		return d.report(nil, plan.gone)
	case plan.untested != nil:
		return d.testDial(view, plan.untested, func(*controllerpb.ConnectionAck) slot.Next { return d.report(nil, nil) })
	}
	return slot.Idle()
}

// planLinks compares the links of the node with its mirror. It arms no timer, and proposes nothing.
func (d *linkDriver) planLinks(view *fsm.View) linkPlan {
	var plan linkPlan
	for link := range view.LinksOf(d.id) {
		plan.links++
		if link.SourceNode != d.id {
			continue
		}
		if !link.Live() {
			if _, held := d.mirror.Link(link.ID); !held && !link.Gone {
				plan.gone = append(plan.gone, link.ID)
			}
			continue
		}
		if d.seemsToStand(link) {
			plan.relist = true
		} else if d.dialDue(view, link, &plan.linkEffects) {
			plan.due = append(plan.due, link)
		} else if d.untested(view, link) {
			plan.untested = link
		}
	}
	plan.creates, plan.redialBy = d.selectDials(view, plan.due, &plan.linkEffects)
	plan.deletes = d.superfluous(view, &plan.nextLook)
	plan.keepsForFarEnd = plan.after(min(d.releasing().FarEndWait(view, plan.deletes, d.l.releases.Plan), closePause))
	return plan
}

// seemsToStand reports whether a link stands by the state, and the node does not hold it:
// a claim of an older connection came late. The lists tell.
func (d *linkDriver) seemsToStand(link *fsm.Link) bool {
	held, ok := d.mirror.Link(link.ID)
	return link.Status == fsm.LinkApplied && (!ok || !held.Outgoing)
}

// dialDue reports whether a link is to be dialled now. If not, it adds to the effects what has to
// happen first.
func (d *linkDriver) dialDue(view *fsm.View, link *fsm.Link, a *linkEffects) bool {
	if !push.GroupConnected(view, link.DestGroup) {
		return false // protocol C7; the group's next registration wakes us
	}
	if reason := endpointLost(view, link); reason != "" {
		a.replace = append(a.replace, replacement{link, reason})
		return false
	}
	if dialled, ok := view.Node(link.EndpointNode); ok && dialled.GoesDown() {
		return false // The dial would hold up the routes around that hub. The next change of its mark wakes us.
	}
	if link.NeedsCredentials() {
		// The dial of a full state has no bound, so an address at which nobody listens would hold the node up for ever.
		if !hasSession(view, link.EndpointNode) || view.Withheld(link) {
			return false // its next registration wakes us
		}
		if !d.l.nodeReached(view, link.EndpointNode) {
			return !a.after(reachPause)
		}
	}
	switch link.Status {
	case fsm.LinkPending:
		// A test dial makes no connection, so the first one need not wait for the end of another.
		tested := d.linkStates.Of(link.ID).Tested
		return !a.after(d.closeWait(view, link)) || !tested && link.NeedsCredentials() && !push.Enforced(view, link).GetNoTestDials()
	case fsm.LinkFailed:
		if node, ok := view.Node(link.EndpointNode); ok && node.State == fsm.NodePresent && !node.Connected() {
			return false // it returns or departs soon, and a dial would hold up the link to its sibling
		}
		retry := d.linkStates.Of(link.ID).Retry
		if retry.Due.IsZero() || retry.Failures != link.Failures {
			retry = linkstate.Retry{Failures: link.Failures, Due: time.Now().Add(dialfailure.BackOff(link.Failures))}
			a.retries = append(a.retries, linkRetry{link.ID, retry})
			if link.Failures%rerouteAfter == 0 {
				a.reroute = append(a.reroute, link)
			}
		}
		_, due := d.redialTimes(retry)
		return !a.after(time.Until(due))
	}
	return false
}

// replaceWithoutEndpoint makes a link anew whose endpoint's node is gone for good, and
// reports whether it is.
func (l *leadership) replaceWithoutEndpoint(view *fsm.View, link *fsm.Link) bool {
	if node, ok := view.Node(link.EndpointNode); ok && node.State == fsm.NodePresent {
		return false
	}
	if link.Status == fsm.LinkPending || link.Status == fsm.LinkFailed {
		l.replaceLink(link, "the node that it dials has left", readTimer(resync.LinkInDoubt, link.ID))
	}
	return true
}

// endpointLost says why a link that waits for its dial is to be made anew; empty if it is not. A
// node that holds the link departs for it, but any other may keep its grace for minutes (protocol D2).
func endpointLost(view *fsm.View, link *fsm.Link) string {
	node, known := view.Node(link.EndpointNode)
	switch {
	case link.Status != fsm.LinkFailed && (link.Status != fsm.LinkPending || !link.NeedsCredentials()), known && node.Connected() && node.State == fsm.NodePresent:
	case link.DestNode != link.EndpointNode && len(fsm.Dialable(view.LinkCandidates(link.DestGroup))) > 0:
		return "the node that it dials is not connected"
	case link.NeedsCredentials() && (!known || node.State != fsm.NodePresent):
		return "the node that it dials has left"
	}
	return ""
}

// reachPause is the wait before it is looked again whether a replica is reached.
const reachPause = time.Second

// nodeReached reports whether the replica that holds the newest session of a node was
// reached a moment ago. If not, nobody would notice the node's end, and a dial of a
// full state to it cannot be bounded (protocol C7).
func (l *leadership) nodeReached(view *fsm.View, nodeID string) bool {
	session, ok := commandSession(view, nodeID)
	return ok && l.Nodes.Reached(session.Name.ReplicaID)
}

// keeps reports whether the node is to keep an outgoing connection: one of its links, and
// without orphan detection also one of others.
func (d *linkDriver) keeps(view *fsm.View, id string) bool {
	if link, ok := view.Link(id); ok && link.Live() && link.SourceNode == d.id {
		return true
	}
	return !push.IsOurs(view, id) && !d.manages(view, id) && !d.l.OrphanDetection
}

// superfluous returns the outgoing connections that the node is not to keep.
func (d *linkDriver) superfluous(view *fsm.View, a *nextLook) []string {
	var ids []string
	for id, held := range d.mirror.Links() {
		// The accepting end cannot end a connection (protocol C12).
		if held.Outgoing && !d.keeps(view, id) && !a.after(time.Until(d.linkStates.Of(id).Retry.Due)) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// hasSuperfluous reports whether the node has a connection to end now.
func (d *linkDriver) hasSuperfluous(view *fsm.View) bool {
	return len(d.superfluous(view, &nextLook{})) > 0
}

func (d *linkDriver) sendLinks(view *fsm.View, plan linkPlan) slot.Next {
	command := &controllerpb.ConfigurationCommand{ConnectionsToDelete: plan.deletes}
	for _, link := range plan.creates {
		config := push.ClientConfig(link, boundedSettings(view, link))
		command.ConnectionsToCreate = append(command.ConnectionsToCreate, push.Connection(link, config))
	}
	if len(plan.deletes) > 0 {
		d.repairs()
	}
	deletes, creates := plan.deletes, plan.creates
	return d.ask(commandRequest(command, func(ack *controllerpb.ConfigurationCommandAck) slot.Next {
		acks := connectionAcks(ack)
		d.deleted(deletes, acks)
		return d.report(d.dialled(creates, acks, dialfailure.NoAnswer), nil)
	}))
}

func connectionAcks(ack *controllerpb.ConfigurationCommandAck) map[string]*controllerpb.ConnectionAck {
	acks := map[string]*controllerpb.ConnectionAck{}
	for _, status := range ack.GetConnectionsStatus() {
		acks[status.GetLinkId()] = status
	}
	return acks
}

// deleted takes the answers to deletions.
func (d *linkDriver) deleted(ids []string, acks map[string]*controllerpb.ConnectionAck) {
	for _, id := range ids {
		ack := acks[id]
		if !ack.GetSuccess() && !connectionMissing(ack.GetErrorMsg()) {
			d.logger.Warn("node refused to end a link", "link", id, "error", ack.GetErrorMsg())
			retry := &d.linkStates.Of(id).Retry
			retry.Failures++
			retry.Due = time.Now().Add(dialfailure.BackOff(retry.Failures)) // The next plan waits for it.
			continue
		}
		d.noteEnded(id, maps.Keys(d.mirror.Add(id).Routes))
		d.l.lastClosed.Store(id)
		d.releasing().OnLinkClosed(id) // The next plan finds the link gone.
	}
}

// dialled takes the answers to dials.
func (d *linkDriver) dialled(links []*fsm.Link, acks map[string]*controllerpb.ConnectionAck, meaning dialfailure.Kind) []*slimcppb.LinkAck {
	var outcome []*slimcppb.LinkAck
	for _, link := range links {
		ack := acks[link.ID]
		result := &slimcppb.LinkAck{LinkId: link.ID, Revision: link.SourceRevision, Success: ack.GetSuccess()}
		result.Error = shorten.Text(dialError(link, ack, meaning), maxRefusalBytes, "...")
		count(d.l.counters.linksDialled, result.Success)
		if ack == nil {
			result.Error = "the node's answer does not mention the link"
		}
		if result.Success {
			d.linkHeld(link)
			d.linkStates.Of(link.ID).Retry = linkstate.Retry{}
		} else {
			d.mirror.Drop(link.ID)
			if d.repeatsFailure(link, result.Error) {
				d.linkStates.Of(link.ID).Retry.Repeated = time.Now()
				continue
			}
			d.logger.Warn("link failed", "link", link.ID, "endpoint", link.Endpoint, "error", result.Error)
		}
		outcome = append(outcome, result)
	}
	return outcome
}

// linkHeld notes a dialled link. If routes are known over an older connection of
// it, what the new one has must be listed (protocol L1).
func (d *linkDriver) linkHeld(link *fsm.Link) {
	held := d.mirror.Add(link.ID)
	if !held.Outgoing { // A node does not dial an id that it holds.
		held.Outgoing, held.Keepalive = true, push.Enforced(d.l.view(), link).GetKeepalive() != nil
	}
	if len(held.Routes) == 0 {
		held.Revision = link.SourceRevision
	}
}

// report tells the log the outcome of a command about links, and has the links compared again.
func (d *linkDriver) report(acks []*slimcppb.LinkAck, gone []string) slot.Next {
	view := d.l.view()
	tested := d.newlyTested(view)
	if len(acks)+len(gone)+len(tested) == 0 {
		return slot.Done(slot.Links)
	}
	outcome := &slimcppb.NodeReconciled{Links: acks, GoneLinks: gone, TestedLinks: tested}
	d.routes.addTroubles(view, outcome)
	return slot.Propose(d.reconciled(outcome), slot.Links)
}

func hasSession(view *fsm.View, nodeID string) bool {
	_, ok := commandSession(view, nodeID)
	return ok
}

// commandSession returns the newest session of a node, if the view knows the node and it has one.
func commandSession(view *fsm.View, nodeID string) (fsm.Session, bool) {
	if node, ok := view.Node(nodeID); ok {
		return node.CommandSession()
	}
	return fsm.Session{}, false
}
