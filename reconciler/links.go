package reconciler

import (
	"fmt"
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
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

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
	effects
}

// reconcileLinks sends the next difference between the links that the node dialled
// and those that it should have dialled. Called with the lock held and the slot
// free.
func (d *driver) reconcileLinks(view *fsm.View) {
	plan := d.planLinks(view)
	d.applyEffects(view, plan.effects, linkWork)
	if routes := d.routesToWithdraw(view, plan.deletes); len(routes) > 0 {
		d.sendRoutes(routes, nil, func(ackOf) {
			d.linksNoted = true
			d.freeSlot()
		})
		return
	}
	if plan.keepsForFarEnd {
		return
	}
	// Only in an increment can a dial be bounded, so what fits into one goes first
	// and what needs credentials follows alone.
	dials := plan.creates
	plan.creates = slices.DeleteFunc(slices.Clone(dials), (*fsm.Link).NeedsCredentials)
	switch {
	case len(plan.deletes)+len(plan.creates) > 0:
		d.sendLinks(view, plan)
	case len(dials) > 0:
		d.dialUnbounded(view, dials[0])
	case len(plan.gone)+len(d.newlyTested(view)) > 0:
		d.linksReconciled(nil, plan.gone)
	case plan.untested != nil:
		d.testDial(view, plan.untested, func(*controllerpb.ConnectionAck) { d.linksReconciled(nil, nil) })
	}
}

func (d *driver) planLinks(view *fsm.View) linkPlan {
	var plan linkPlan
	var due []*fsm.Link
	d.pace.links = 0
	for link := range view.LinksOf(d.id) {
		if d.pace.links++; link.SourceNode != d.id {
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
		} else if d.dialDue(view, link, &plan.effects) {
			due = append(due, link)
		} else if d.untested(view, link) {
			plan.untested = link
		}
	}
	plan.creates = d.selectDials(view, due, &plan.effects)
	plan.deletes = d.superfluous(view, &plan.effects)
	plan.keepsForFarEnd = plan.after(min(d.releasing().FarEndWait(view, plan.deletes, d.l.releases.Plan), closePause))
	d.pace.planned(plan, due)
	return plan
}

// seemsToStand reports whether a link stands by the state, and the node does not hold it:
// a claim of an older connection came late. The lists tell.
func (d *driver) seemsToStand(link *fsm.Link) bool {
	held, ok := d.mirror.Link(link.ID)
	return link.Status == fsm.LinkApplied && (!ok || !held.Outgoing)
}

// dialDue reports whether a link is to be dialled now. If not, it adds to the effects what has to
// happen first.
func (d *driver) dialDue(view *fsm.View, link *fsm.Link, a *effects) bool {
	if !push.GroupConnected(view, link.DestGroup) {
		return false // protocol C7; the group's next registration wakes us
	}
	if reason := endpointLost(view, link); reason != "" {
		a.replace = append(a.replace, replacement{link, reason})
		return false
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
		retry := &d.linkStates.Of(link.ID).Retry
		if retry.Due.IsZero() || retry.Failures != link.Failures {
			*retry = linkstate.Retry{Failures: link.Failures, Due: time.Now().Add(dialDelay(link.Failures))}
			if link.Failures%rerouteAfter == 0 {
				a.reroute = append(a.reroute, link)
			}
		}
		return !a.after(time.Until(retry.Due))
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

// dialDelay is the back-off of a link that failed: 1 s x 2^(failures-1), up to
// 60 s (protocol C11).
func dialDelay(failures uint32) time.Duration {
	return min(time.Second<<min(max(failures, 1)-1, 6), time.Minute)
}

// keeps reports whether the node is to keep an outgoing connection: one of its links, and
// without orphan detection also one of others.
func (d *driver) keeps(view *fsm.View, id string) bool {
	if link, ok := view.Link(id); ok && link.Live() && link.SourceNode == d.id {
		return true
	}
	return !push.IsOurs(view, id) && !d.manages(view, id) && !d.l.OrphanDetection
}

// superfluous returns the outgoing connections that the node is not to keep.
func (d *driver) superfluous(view *fsm.View, a *effects) []string {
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

func (d *driver) sendLinks(view *fsm.View, plan linkPlan) {
	command := &controllerpb.ConfigurationCommand{ConnectionsToDelete: plan.deletes}
	for _, link := range plan.creates {
		config := push.ClientConfig(link, push.Enforced(view, link))
		command.ConnectionsToCreate = append(command.ConnectionsToCreate, push.Connection(link, config))
	}
	if len(plan.deletes) > 0 {
		d.repairs()
	}
	d.call(southbound.Call{Command: command}, func(answer southbound.Answer) {
		acks := connectionAcks(answer.Ack)
		d.linksDeleted(plan.deletes, acks)
		d.linksReconciled(d.linksDialled(plan.creates, acks, dialfailure.NoAnswer), nil)
	})
}

func connectionAcks(ack *controllerpb.ConfigurationCommandAck) map[string]*controllerpb.ConnectionAck {
	acks := map[string]*controllerpb.ConnectionAck{}
	for _, status := range ack.GetConnectionsStatus() {
		acks[status.GetLinkId()] = status
	}
	return acks
}

// linksDeleted takes the answers to deletions.
func (d *driver) linksDeleted(ids []string, acks map[string]*controllerpb.ConnectionAck) {
	for _, id := range ids {
		ack := acks[id]
		if !ack.GetSuccess() && !connectionMissing(ack.GetErrorMsg()) {
			d.logger.Warn("node refused to end a link", "link", id, "error", ack.GetErrorMsg())
			retry := &d.linkStates.Of(id).Retry
			retry.Failures++
			retry.Due = time.Now().Add(dialDelay(retry.Failures)) // The next plan waits for it.
			continue
		}
		d.noteEnded(id, maps.Keys(d.mirror.Add(id).Routes))
		d.l.lastClosed.Store(id)
		d.releasing().OnLinkClosed(id) // The next plan finds the link gone.
	}
}

// linksDialled takes the answers to dials.
func (d *driver) linksDialled(links []*fsm.Link, acks map[string]*controllerpb.ConnectionAck, meaning dialfailure.Kind) []*slimcppb.LinkAck {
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
			d.logger.Warn("link failed", "link", link.ID, "endpoint", link.Endpoint, "error", result.Error)
		}
		outcome = append(outcome, result)
	}
	return outcome
}

// linkHeld notes a dialled link. If routes are known over an older connection of
// it, what the new one has must be listed (protocol L1).
func (d *driver) linkHeld(link *fsm.Link) {
	held := d.mirror.Add(link.ID)
	if !held.Outgoing { // A node does not dial an id that it holds.
		held.Outgoing, held.Keepalive = true, push.Enforced(d.l.view(), link).GetKeepalive() != nil
	}
	if len(held.Routes) == 0 {
		held.Revision = link.SourceRevision
	}
}

// linksReconciled reports the outcome of a push of links.
func (d *driver) linksReconciled(acks []*slimcppb.LinkAck, gone []string) {
	d.linksNoted = true
	view := d.l.view()
	tested := d.newlyTested(view)
	if len(acks)+len(gone)+len(tested) == 0 {
		d.freeSlot()
		return
	}
	command := &slimcppb.NodeReconciled{
		NodeId: d.id, Session: d.session.Name.Proto(), Links: acks, GoneLinks: gone, TestedLinks: tested, StaleLinks: d.staleLinks(view),
		Wait: d.batch.reportedWait(view).Proto(),
	}
	if len(d.failures) > 0 { // finding the forwarding links costs a hub all its links
		failed := d.currentFailures(view, view.ForwardingLinks(d.id))
		command.Failures = failed[:min(len(failed), fsm.MaxFailures)]
	}
	d.propose(&slimcppb.Command{Payload: &slimcppb.Command_NodeReconciled{NodeReconciled: command}})
}

// firstAnswered takes the answer to the first command. Whatever it was, the lists
// are read next (protocol C3).
func (d *driver) firstAnswered(flight *flight, first southbound.First, answer southbound.Answer) {
	d.answered(flight, answer.Err, func() {
		d.linksNoted, d.routesNoted = true, true
		if first.Command == nil {
			d.freeSlot() // what a new driver wants is still wanted
			return
		}
		if d.inherited != nil && d.dialsRecorded(first.Links) {
			d.freeSlot() // an earlier leader has taken the answer
			return
		}
		d.inherited = nil
		d.reads.Request(resync.NewSession)
		d.linksReconciled(d.linksDialled(first.Links, connectionAcks(answer.Ack), dialfailure.NoAnswer), nil)
	})
}

// disagreeAfter is how often in a row a node may say that it has no connection
// of a link which its other end lists (protocol C10).
const disagreeAfter = 3

// connectionMissing handles an answer in which a node says, once or more often,
// that it has no connection of a link. The answer is about the connection of the
// view by which the command was made. The lists of both ends tell what is left of
// it; the routes over it wait.
func (d *driver) connectionMissing(sent *fsm.View, linkID string) {
	view, state := d.l.view(), d.linkStates.Of(linkID)
	dialled := linkstate.DialledBy(sent, linkID)
	link, ok := view.Link(linkID)
	if ok && dialled != linkstate.DialledBy(view, linkID) {
		// The source has registered again since, and dials the link anew: of that
		// connection nothing was said. The link's change has marked its routes.
		state.Missing = 0
		return
	}
	if ok && !hasSession(view, link.SourceNode) {
		// The ends do not disagree. The source comes back, or who takes over from
		// it dials the same link.
		d.backOffRoutes(linkID, time.Second, dialled)
		return
	}
	asked := state.RouteBackoff.Since
	state.Missing++
	d.backOffRoutes(linkID, min(time.Second<<(min(state.Missing, 6)-1), 30*time.Second), dialled)
	if !ok {
		return
	}
	d.logger.Info("node has no connection for a link", "link", linkID, "times", state.Missing)
	// A source that has said nothing since it was asked does not disagree: it may have lost power.
	if state.Missing >= disagreeAfter && d.l.silence.answeredSince(link.SourceNode, asked) {
		d.l.replaceLink(link, fmt.Sprintf("ends disagree: %s lists no connection, %s does", d.id, link.PeerOf(d.id)), timerKey(timerMark, d.id))
		return
	}
	if link.SourceNode != d.id {
		d.l.timers.Add(readTimer(resync.LinkInDoubt, linkID))
	}
}

// backOffRoutes keeps routes over a link back for a while. The lists come first.
func (d *driver) backOffRoutes(linkID string, delay time.Duration, dialled fsm.SessionName) {
	d.linkStates.Of(linkID).RouteBackoff = linkstate.RouteBackoff{Since: time.Now(), Until: time.Now().Add(delay), Dialled: dialled}
	d.after(timerMark, delay)
	d.reads.Request(resync.ConnectionMissing)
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
