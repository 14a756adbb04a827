package fsm

import (
	"cmp"
	"fmt"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxEndedSessions is how many ended sessions the state remembers, in order to refuse a RegisterNode
// command that arrives after its session has ended.
const maxEndedSessions = 10_000

// registerNode opens a session, compares the node's links with the connections that it reports, and
// creates the links that its group lacks (protocol S2, A9).
func (a *applier) registerNode(command *slimcppb.RegisterNode) Result {
	name := sessionNameFromProto(command.GetSession())
	if node, ok := a.SessionNode(name); ok {
		return Result{NodeID: node.ID, Epoch: node.Sessions[node.sessionIndex(name)].Epoch}
	}
	if a.ended.has(endedSession{name: name}) {
		return Result{Err: ErrSessionEnded}
	}
	if name.IsZero() {
		return Result{Err: fmt.Errorf("%w: no session name", ErrInvalid)}
	}
	if a.ReplicaRemoved(name.ReplicaID) {
		return Result{Err: ErrReplicaRemoved} // a removed replica would never report the end of this session
	}
	if err := a.checkNodeID(command.GetGroup(), command.GetNode()); err != nil {
		return Result{Err: fmt.Errorf("%w: %w", ErrInvalid, err)}
	}
	if a.Evicted(command.GetGroup(), command.GetNode()) {
		return Result{Err: fmt.Errorf("node %s %w", NodeID(command.GetGroup(), command.GetNode()), ErrEvicted)}
	}
	resumed := command.GetResumed() && command.GetProvisionalEpoch() == 0
	if limit := a.RegistrationLimit(command.GetGroup(), command.GetNode()); limit != "" && !resumed {
		return Result{Err: fmt.Errorf("%w: limits.%s", ErrOverLimit, limit)}
	}
	if err := a.checkSecretAndToken(name, command); err != nil {
		return Result{Err: err}
	}
	session := Session{
		Name:         name,
		Epoch:        cmp.Or(command.GetProvisionalEpoch(), a.index()),
		Details:      a.connectionDetails(command),
		PeerAddress:  command.GetPeerAddress(),
		Resumed:      resumed,
		RegisteredAt: a.now(),
		HasSidecar:   command.GetHeld() && a.hasSiblingSchema(),
		Continued:    command.GetContinued() && a.hasSiblingSchema(),
		LinkKey:      command.GetLinkKey() && a.meta.ActiveSchema >= linkKeySchema,
	}
	if a.hasSiblingSchema() {
		session.Credential = command.GetCredential()
	}
	node, detailsBefore := a.openSession(command, session)
	if !session.Resumed {
		a.lockouts = a.lockouts.Admitted(node.ID, session.PeerAddress)
	}
	if newest, _ := node.CommandSession(); newest.Name == name {
		if !command.GetResumed() && !session.Continued {
			a.syncReportedLinks(node, command.GetLinks())
		}
		if !slices.Equal(detailsBefore, node.Details) {
			a.updateLinksToEndpoint(node)
		}
	}
	a.stopAvoidingLinks(node)
	a.ensureLinks(node.Group, node.ID)
	return Result{NodeID: node.ID, Epoch: session.Epoch}
}

// connectionDetails returns the endpoints in a registration, without the fields that the active schema lacks.
func (a *applier) connectionDetails(command *slimcppb.RegisterNode) []ConnectionDetail {
	details := detailsFromProto(command.GetDetails())
	for i := range details {
		details[i].Malformed = details[i].Malformed && a.meta.ActiveSchema >= historySchema
		details[i].MTLS = details[i].MTLS && a.meta.ActiveSchema >= linkKeySchema
	}
	return details
}

// openSession stores the node with its new session. It returns the node and the node's previous
// connection details.
func (a *applier) openSession(command *slimcppb.RegisterNode, session Session) (*Node, []ConnectionDetail) {
	id := NodeID(command.GetGroup(), command.GetNode())
	old, known := a.Node(id)
	node := &Node{ID: id, Group: command.GetGroup(), LocalID: command.GetNode(), CreatedAt: a.now()}
	if known && old.State == NodeLeaving {
		// A leaving node has registered again before its old streams have ended. It is treated as a new
		// node (protocol D5).
		a.removeNode(old)
		known, node.DrainedAt, node.DrainedIndex = false, old.DrainedAt, old.DrainedIndex
	}
	var detailsBefore []ConnectionDetail
	if known {
		*node = *old
		detailsBefore = old.Details
		node.Lost, node.Crash = a.lossesAfterRegistration(old, session, command.GetFollowsCleanStop())
	}
	node.Sessions = append(slices.Clone(node.Sessions), session)
	slices.SortFunc(node.Sessions, func(a, b Session) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), a.Name.Compare(b.Name))
	})
	node.State = NodePresent
	node.LastSession, node.LastNames = LostSession{}, LastNames{}
	if newest, _ := node.CommandSession(); newest.Name == session.Name {
		a.setCommandSession(node, newest)
		if known {
			node.Aside = a.asideAfterRegistration(session, old)
		} else {
			node.Aside = a.asideOfNewNode(node.Group)
		}
		if a.hasHoldDownSchema() && (!known || !session.Continued && !session.Resumed) {
			node.StartedAt = a.now()
		}
	}
	a.setNode(node)
	a.addNodeToFeed(id)
	return node, detailsBefore
}

// setCommandSession makes a session the one that receives the node's commands. That session has
// confirmed no index yet, and has refused no route (protocol S4).
func (a *applier) setCommandSession(node *Node, session Session) {
	node.Details = session.Details
	if a.meta.ActiveSchema >= ackedEarlierSchema {
		node.AckedEarlier = max(node.AckedEarlier, node.Acked)
	}
	node.Acked, node.Wait = 0, RouteWait{}
	node.Failures, node.StaleLinks = nil, nil
	node.Silent = false
}

// applySessionLost ends a session, and refuses any later registration under that session's name, since
// its RegisterNode command may still be in flight (protocol S2).
func (a *applier) applySessionLost(command *slimcppb.SessionLost) Result {
	name := sessionNameFromProto(command.GetSession())
	if name.IsZero() {
		return Result{Err: fmt.Errorf("%w: no session name", ErrInvalid)}
	}
	a.applyNodeGone(command.GetGoneNodeId(), name)
	a.endSession(name, command.GetReason())
	if command.GetGoneNodeId() != "" && !command.GetNodeFailed() {
		a.applyCleanStop(command.GetGoneNodeId(), name)
	}
	if command.GetGoodbye() {
		a.applyGoodbye(command.GetGoneNodeId(), name)
	}
	a.addEndedSession(endedSession{name: name, index: a.index()})
	return Result{}
}

// addEndedSession records that a session has ended, so that a late RegisterNode with its name does not
// revive it. The oldest records are evicted, since no proposal stays in flight for ever.
func (a *applier) addEndedSession(ended endedSession) {
	if a.ended.has(ended) {
		return
	}
	if a.ended.len() >= maxEndedSessions {
		oldest, _ := a.endedOrder.first()
		a.removeEndedSession(oldest)
	}
	a.ended.set(ended)
	a.endedOrder.set(ended)
}

func (a *applier) removeEndedSession(ended endedSession) {
	a.ended.delete(ended)
	a.endedOrder.delete(ended)
}

func (a *applier) endSession(name SessionName, reason slimcppb.LossReason) {
	old, ok := a.SessionNode(name)
	if !ok {
		return
	}
	before, _ := old.CommandSession()
	node := *old
	node.Sessions = slices.DeleteFunc(slices.Clone(old.Sessions), func(s Session) bool { return s.Name == name })
	if newest, ok := node.CommandSession(); !ok {
		node.LastSession = LostSession{Name: name, Reason: reason, At: a.now(), Index: a.index(), HasSidecar: before.HasSidecar}
		if a.meta.ActiveSchema >= lastCredentialSchema {
			node.LastSession.Credential = before.Credential
		}
		node.LastSession.Failed, node.Crash.Lost = a.looksLikeCrash(before, reason), old.LostInCrash(a.now())
		node.Silent = false
	} else if newest.Name != before.Name {
		a.setCommandSession(&node, newest)
		node.Aside = a.asideAfterSessionSwitch(old)
		if newest.Epoch < node.Crash.ReturnEpoch { // The session that looked like a return from a crash was that of a copy.
			node.Crash.ReturnEpoch = 0
		}
	}
	a.setNode(&node)
	a.addNodeToFeed(node.ID)
	if !node.Connected() {
		a.markDeletedLinksGone(node.ID)
	}
	if node.State == NodePresent && !slices.Equal(old.Details, node.Details) {
		a.updateLinksToEndpoint(&node)
	}
	switch {
	case !old.Silent || node.Silent:
	case node.Connected():
		a.clearHungDials(&node) // an older session has taken over from the silent one
	default:
		a.ensureLinks(node.Group, node.ID)
	}
}

// deregisterNode marks a node that has deregistered as leaving, and takes its links and names away (protocol D5).
func (a *applier) deregisterNode(command *slimcppb.DeregisterNode) Result {
	node, ok := a.SessionNode(sessionNameFromProto(command.GetSession()))
	if !ok {
		return Result{Err: ErrUnknownSession}
	}
	if node.State != NodeLeaving {
		a.depart(node, NodeLeaving)
	}
	return Result{NodeID: node.ID}
}

// departNode marks a node as departed because it has not reconnected in time (protocol D1).
func (a *applier) departNode(command *slimcppb.DepartNode) Result {
	node, ok := a.Node(command.GetNodeId())
	switch {
	case !ok:
		return Result{Err: ErrUnknownNode}
	case node.Connected(), node.State != NodePresent,
		node.LastSession.Name != sessionNameFromProto(command.GetLastSession()):
		return Result{Err: ErrStale}
	}
	a.depart(node, NodeDeparted)
	a.dropIfReplaced(node.ID)
	return Result{NodeID: node.ID}
}

// depart sets a node's state to departed or leaving, reassigns its links and withdraws its names.
func (a *applier) depart(old *Node, state NodeState) {
	node := *old
	node.State, node.SiblingFaults, node.LastNames = state, nil, a.summarizeLastNames(node.ID)
	a.addServicesLostInDeparture(old, &node)
	node.Failures, node.StaleLinks = nil, nil
	a.setNode(&node)
	a.addNodeToFeed(node.ID)
	a.reassignLinks(&node)
	a.withdrawAllNames(node.ID)
}

// removeLeavingNode removes a leaving node whose streams have ended. A drained node keeps its record.
func (a *applier) removeLeavingNode(command *slimcppb.NodeLeft) Result {
	node, ok := a.Node(command.GetNodeId())
	if !ok {
		return Result{}
	}
	if node.State != NodeLeaving {
		return Result{Err: ErrStale}
	}
	if node.Drained() {
		a.keepAsDeparted(node)
	} else {
		a.dropNode(node)
	}
	return Result{}
}

// applyNodeReconciled records a node's answers to the leader's commands: the results of dials, the
// refused routes, and the log index up to which the node has confirmed its routes (protocol C8).
func (a *applier) applyNodeReconciled(command *slimcppb.NodeReconciled) Result {
	old, err := a.nodeOfCommandSession(command.GetNodeId(), command.GetSession())
	if err != nil {
		return Result{Err: err}
	}
	for _, ack := range command.GetLinks() {
		a.applyLinkAck(old, ack)
	}
	old, _ = a.Node(old.ID) // Reload the node: a failed dial may have set its Releasing field.
	node := *old
	node.Acked = max(node.Acked, min(command.GetIndex(), a.index()))
	node.Failures = a.mergeRouteFailures(old, command.GetFailures())
	if a.hasFlowSchema() {
		stale := command.GetStaleLinks()
		node.StaleLinks = slices.Sorted(slices.Values(stale[:min(len(stale), MaxFailures)]))
		a.markLinksTested(old, command.GetTestedLinks())
	}
	if a.hasSiblingSchema() {
		node.Wait = routeWaitFromProto(command.GetWait())
	}
	a.nodes.set(&node) // these fields are in no index, so setNode is not needed
	for _, id := range command.GetGoneLinks() {
		if link, ok := a.Link(id); ok && !link.Live() && !link.Gone && link.SourceNode == node.ID {
			a.markLinkGone(link)
		}
	}
	return Result{NodeID: node.ID}
}

// nodeOfCommandSession returns the node with the given id if session is the one that receives its
// commands, and an error otherwise.
func (a *applier) nodeOfCommandSession(nodeID string, session *slimcppb.SessionName) (*Node, error) {
	node, ok := a.Node(nodeID)
	if !ok {
		return nil, ErrUnknownNode
	}
	if newest, ok := node.CommandSession(); !ok || newest.Name != sessionNameFromProto(session) {
		return nil, ErrStale
	}
	return node, nil
}

// mergeRouteFailures converts a report of all of a node's failed routes to its new list of failures. A
// failure that was already known with the same error text keeps its time.
func (a *applier) mergeRouteFailures(node *Node, reported []*slimcppb.RouteFailure) []RouteFailure {
	var failures []RouteFailure
	for _, report := range reported {
		name, err := nameFromProto(report.GetName())
		if err != nil || len(failures) == MaxFailures {
			continue
		}
		failure := RouteFailure{
			LinkID: report.GetLinkId(), Name: name, Revision: report.GetRevision(),
			Error: report.GetError(), UpdatedAt: a.now(),
		}
		for _, known := range node.Failures {
			if known.LinkID == failure.LinkID && known.Name == name && known.Error == failure.Error {
				failure.UpdatedAt = known.UpdatedAt
			}
		}
		failures = append(failures, failure)
	}
	slices.SortFunc(failures, compareFailures)
	return failures
}

func compareFailures(a, b RouteFailure) int {
	return cmp.Or(cmp.Compare(a.LinkID, b.LinkID), a.Name.Compare(b.Name))
}

// applyNodeObservation records what the leader has observed of a node: whether it is silent, which links are
// up or down, and which names it serves.
func (a *applier) applyNodeObservation(command *slimcppb.Observed) Result {
	node, err := a.nodeOfCommandSession(command.GetNodeId(), command.GetSession())
	if err != nil {
		return Result{Err: err}
	}
	if command.Silent != nil && command.GetSilent() != node.Silent {
		changed := *node
		changed.Silent = command.GetSilent()
		a.setNode(&changed)
		a.addNodeToFeed(changed.ID)
		if changed.Silent {
			a.moveUnconnectedLinks(&changed, command.GetHungLinks())
		} else {
			a.clearHungDials(&changed)
		}
	}
	for _, seen := range command.GetLinks() {
		a.applyLinkObservation(node, seen)
	}
	for _, id := range command.GetDriftedLinks() {
		// The node's routes over this link have drifted from the state. A new revision makes them
		// pending until they are repaired (protocol C15).
		if link, ok := a.Link(id); ok && link.Live() && (link.SourceNode == node.ID || link.DestNode == node.ID) {
			a.changeLink(link, a.bumpLinkRevision)
		}
	}
	if audit := command.GetAudit(); audit != nil {
		a.applyRouteListAudit(node, audit)
	}
	return Result{NodeID: node.ID}
}

// dropNode removes a node's record.
func (a *applier) dropNode(node *Node) {
	a.removeNode(node)
	a.addNodeToFeed(node.ID)
	a.markDeletedLinksGone(node.ID)
}

// expireNodes removes the nodes that the leader lists in the command: they have been departed for
// longer than node_retention, or another pod has replaced them.
func (a *applier) expireNodes(command *slimcppb.ExpireNodes) Result {
	for _, id := range command.GetNodeIds() {
		if node, ok := a.Node(id); ok && node.State == NodeDeparted && !node.Connected() && !node.Drained() {
			a.dropNode(node)
		} else {
			a.dropIfReplaced(id)
		}
	}
	return Result{}
}
