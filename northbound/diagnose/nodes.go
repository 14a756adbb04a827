package diagnose

import (
	"fmt"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// cutOffRemedy is the remedy for a node that is cut off. It does not advise forgetting the node, which
// would end links that may work.
const cutOffRemedy = `run "slim-cp sidecar status" beside node %s, and restart a sidecar that does not answer`

// unreachableText says why a hub counts as down although its sidecar may still keep its links.
const unreachableText = "neither the replicas nor its neighbours reach it, so it may have stopped or lost power"

// nodeFaults runs the checks that concern a node itself, and not its links or pending routes.
func (c *checker) nodeFaults(node *fsm.Node) (faults Findings) {
	faults.add(c.checkNodeUnavailable(node), c.checkDuplicateID(node), c.checkStaleRoutes(node), c.checkSiblingRoutes(node), c.checkDraining(node), c.checkSteppedAside(node))
	return append(faults, c.checkLostServices(node)...)
}

func (c *checker) departedFinding(node *fsm.Node) *Finding {
	f := nodeFinding(slimcppb.Reason_REASON_NODE_GONE, node, "node %s has departed: it has not been connected since %s",
		node.ID, c.formatTime(node.LastSession.At))
	if c.wasRefusedSinceLastSession(node) {
		f.withRemedy("it has tried to register since, so follow the finding about that attempt")
	}
	return f
}

func (c *checker) wasRefusedSinceLastSession(node *fsm.Node) bool {
	lockout := c.view.Lockouts(c.now).Of(node.ID, "")
	return fsm.IsLockoutCurrent(lockout, c.now) && !time.Unix(0, lockout.GetUnixNanos()).Before(node.LastSession.At)
}

// checkNodeUnavailable finds a node that is leaving, departed, disconnected or silent.
func (c *checker) checkNodeUnavailable(node *fsm.Node) *Finding {
	switch {
	case node.State == fsm.NodeLeaving:
		return nodeFinding(slimcppb.Reason_REASON_NODE_LEAVING, node, "node %s is leaving: it deregistered or was evicted", node.ID)
	case c.isLeavingGracefully(node):
		return nodeFinding(slimcppb.Reason_REASON_NODE_LEAVING, node, "node %s is leaving: its pod has ended, and other nodes of its group go on", node.ID).
			withImpact(None)
	case node.State == fsm.NodeDeparted:
		return c.departedFinding(node)
	case !node.Connected():
		return c.disconnectedFinding(node)
	case node.Silent:
		return nodeFinding(slimcppb.Reason_REASON_NODE_SILENT, node, "node %s is connected but does not answer: it gets no new links", node.ID)
	}
	return nil
}

// isLeavingGracefully reports whether a node has shut down in an orderly way, other nodes of its group
// take over, and nothing is missing so far. Its applications get as long to connect to another node as
// they would after a crash.
func (c *checker) isLeavingGracefully(node *fsm.Node) bool {
	grace := time.Duration(c.view.Fleet().GetGraces().GetDepartureMs()) * time.Millisecond
	return c.view.Replaced(node) || c.view.HasSuccessor(node) && c.now.Sub(node.LastSession.At) < grace
}

// disconnectedFinding returns the finding for a disconnected node. It has no impact at first: in a
// rollout some node is always shutting down, and departs within its grace period. Whatever is lost with
// the node then has a finding of its own.
func (c *checker) disconnectedFinding(node *fsm.Node) *Finding {
	last := node.LastSession
	f := nodeFinding(slimcppb.Reason_REASON_NODE_DISCONNECTED, node, "node %s has not been connected since %s: %s", node.ID, c.formatTime(last.At), lossReasonText(last.Reason))
	switch {
	case IsOnlyCutOff(node):
		f.Cause = fmt.Sprintf("node %s has been cut off since %s: %s", node.ID, c.formatTime(last.At), c.describeCutOff(node))
		f.withRemedy(cutOffRemedy, node.ID)
	case isUnreachable(node):
		f.Cause = fmt.Sprintf("node %s has not been connected since %s: %s", node.ID, c.formatTime(last.At), unreachableText)
	}
	grace := time.Duration(c.view.Fleet().GetGraces().GetDepartureMs()) * time.Millisecond
	if c.isRecent(last.At.Add(grace)) {
		f.Impact = None
	}
	return f
}

// describeCutOff describes what is known of a node that is cut off. A node whose sidecar was killed
// also looks cut off, until one of its links is reported down.
func (c *checker) describeCutOff(node *fsm.Node) string {
	if c.hasLinkDown(node) {
		return "a link is down, so the node or its sidecar may have stopped"
	}
	return "it reaches no replica and gets no new routes; running applications may go on"
}

func (c *checker) hasLinkDown(node *fsm.Node) bool {
	for link := range c.view.LinksOf(node.ID) {
		if link.Live() && link.Status != fsm.LinkApplied {
			return true
		}
	}
	return false
}

func lossReasonText(reason slimcppb.LossReason) string {
	switch reason {
	case slimcppb.LossReason_LOSS_REASON_ENDED:
		return "its stream ended"
	case slimcppb.LossReason_LOSS_REASON_UNREACHABLE:
		return "the replica that held its stream cannot be reached"
	case slimcppb.LossReason_LOSS_REASON_DRAINING:
		return "the replica that held its stream was shutting down"
	}
	return "for an unknown reason"
}

// IsCutOff reports whether a node has a sidecar and no stream, and is neither departed nor leaving. Its
// connections and routes cannot be queried then.
func IsCutOff(node *fsm.Node) bool {
	return node.HasSidecar() && !node.Connected() && node.State == fsm.NodePresent
}

// IsOnlyCutOff reports whether a node is cut off, and nothing says that it has stopped or lost power. Only
// such a node is called "cut off" before operators, since the manual advises them to restart nothing there.
func IsOnlyCutOff(node *fsm.Node) bool { return IsCutOff(node) && !node.GoesDown() }

// CutOffMark returns "cut off" or "down" for a disconnected node whose sidecar may keep its links, and ""
// for any other node.
func CutOffMark(node *fsm.Node) string {
	switch {
	case IsOnlyCutOff(node):
		return statusCutOff
	case IsCutOff(node):
		return statusDown
	}
	return ""
}

func isUnreachable(node *fsm.Node) bool { return node.Aside.State == fsm.Unreachable }

// isCutOffOrSilent reports whether a node still counts as part of the fleet, although it reports
// nothing and executes no commands.
func isCutOffOrSilent(node *fsm.Node) bool { return IsCutOff(node) || node.Connected() && node.Silent }

// checkStaleRoutes finds a node that keeps unwanted routes, which misdirect messages.
func (c *checker) checkStaleRoutes(node *fsm.Node) *Finding {
	for _, id := range node.StaleLinks {
		if link, ok := c.view.Link(id); !ok || !link.Live() || link.End(node.Group) != node.ID {
			return nodeFinding(slimcppb.Reason_REASON_ROUTE_STALE, node,
				"node %s keeps routes over the former link %s, and loses messages until that connection ends", node.ID, shortenValue(id)).
				withRemedy("set a keepalive on its server, such as keepalive: {max_connection_age: 100y, time: 3s, timeout: 5s}").
				withDetail("if the other end runs but is cut off, stop that or block it with a firewall")
		}
	}
	if len(node.StaleLinks) == 0 {
		return nil
	}
	return nodeFinding(slimcppb.Reason_REASON_ROUTE_STALE, node,
		"node %s keeps routes over link %s that are no longer wanted: messages can be lost or arrive twice", node.ID, node.StaleLinks[0]).
		withImpact(Unknown)
}

// SiblingFaults returns what is wrong with a node's routes to its siblings, or nil. It returns nil for
// a disconnected node, whose current routes are not known.
func SiblingFaults(node *fsm.Node) *fsm.SiblingFaults {
	if !node.Connected() {
		return nil
	}
	return node.SiblingFaults
}

// connectionAgeAdvice is appended to the remedy for faulty routes between siblings. Without
// max_connection_age, a restart helps for only two hours.
const connectionAgeAdvice = "; before that, check that each listener's keepalive has max_connection_age: 100y"

// checkSiblingRoutes finds a node that lacks routes to its siblings, or keeps stale ones (protocol N12).
func (c *checker) checkSiblingRoutes(node *fsm.Node) *Finding {
	faults := SiblingFaults(node)
	if faults == nil {
		return nil
	}
	if node.ListsPinnedText() {
		return pinnedTextFinding(node)
	}
	var parts []string
	if faults.Missing.Count > 0 {
		parts = append(parts, "has no route to "+faultyRoutesText(faults.Missing))
	}
	if faults.Stale.Count > 0 {
		parts = append(parts, "keeps a stale route to "+faultyRoutesText(faults.Stale))
	}
	f := nodeFinding(slimcppb.Reason_REASON_SIBLING_ROUTES, node, "node %s %s", node.ID, strings.Join(parts, ", and ")).
		withRemedy("at a site of pods, delete the pod of %s; elsewhere, gracefully restart the nodes of group %s, lowest id first", node.ID, node.Group)
	f.siblingFaults = faults
	// In a group of three or more, advise a drain: a node that stops with links leaves stale routes for
	// them at a third node.
	if group, ok := c.view.Group(node.Group); ok && group.Nodes > 2 {
		f.Remedy += ", and drain each for its restart"
	}
	f.Remedy += connectionAgeAdvice
	if faults.Missing.Count > 0 { // A pod whose machine has lost the API server is no peer of its successor, and cannot be deleted.
		f.Remedy += `; if Kubernetes has replaced a pod that still runs, run "slim-cp node drain" for the old one`
	}
	// Collect the disconnected siblings that stale routes lead to. Those routes may be valid after all:
	// a sibling that has only lost its stream may still serve any name, and the node's list shows it
	// just like a dead sibling.
	var away []string
	for _, id := range faults.Stale.Siblings {
		if sibling, known := c.view.Node(id); !known || !sibling.Connected() {
			away = append(away, id)
			f.withRelated(nodeSubject(id))
		}
	}
	if len(away) > 0 {
		f.Cause += fmt.Sprintf(", as far as can be told while %s is not connected (if it runs, fix that first)", joinFirstFew(away))
	}
	if len(away) < len(faults.Stale.Siblings) {
		f.Cause += "; a broadcast without a topic can leave such a route, if two of its members share a node"
		f.Cause += ", and so can an agent that has moved with its id"
		f.Remedy += "; if applications broadcast, give each broadcast a new topic"
		f.Remedy += "; let agents that keep their ids unsubscribe before they exit"
	}
	if faults.Missing.Count == 0 && len(away) == len(faults.Stale.Siblings) {
		f.Impact = Unknown
	}
	return f
}

// pinnedTextFinding returns the finding of a node that lists names with the suffix of a pinned route
// (protocol N14). Its impact is unknown, since no list shows which siblings have connected afterwards.
func pinnedTextFinding(node *fsm.Node) *Finding {
	f := nodeFinding(slimcppb.Reason_REASON_SIBLING_ROUTES, node,
		"node %s knows %s only by the text of a pinned route: a peer that has connected since, or does so later, gets no route",
		node.ID, faultyNamesText(node.SiblingFaults.Stale)).
		withRemedy("at a site of pods, delete the pod of %s; elsewhere, gracefully restart the nodes of group %s, lowest id first", node.ID, node.Group)
	f.siblingFaults = node.SiblingFaults
	return f.withImpact(Unknown)
}

func faultyRoutesText(routes fsm.FaultyRoutes) string {
	return joinFirstFew(routes.Siblings) + " for " + faultyNamesText(routes)
}

func faultyNamesText(routes fsm.FaultyRoutes) string {
	var names []string
	for _, name := range atMost(routes.Names, maxListed) {
		names = append(names, name.String())
	}
	text := strings.Join(names, ", ")
	if more := routes.Count - uint64(len(names)); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// checkUnreachedReplicas finds a sidecar that reports that it reaches only one of several replicas.
func (c *checker) checkUnreachedReplicas(node *fsm.Node) *Finding {
	if c.sidecarReportOf == nil || c.sidecarReportOf(node).GetUnreached() == "" {
		return nil
	}
	return nodeFinding(slimcppb.Reason_REASON_REPLICAS_UNREACHED, node, "the sidecar of node %s reaches only one replica, and not %s",
		node.ID, c.sidecarReportOf(node).GetUnreached())
}
