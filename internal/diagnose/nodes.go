package diagnose

import (
	"fmt"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// mendSidecar is the remedy for a node that is cut off. To forget it would end links that may work.
const mendSidecar = "check that the sidecar of node %s runs; its log says why it reaches no replica"

// nodeFaults runs the checks that need only a node's record.
func (c *checker) nodeFaults(node *fsm.Node) (faults Findings) {
	faults.add(c.absence(node), c.duplicate(node), c.staleRoutes(node), c.siblingRoutes(node), c.drainUnderWay(node), c.aside(node))
	return append(faults, c.lostServices(node)...)
}

// absence finds a node that does no work now.
func (c *checker) absence(node *fsm.Node) *Finding {
	switch {
	case node.State == fsm.NodeLeaving:
		return aboutNode(slimcppb.Reason_REASON_NODE_LEAVING, node, "node %s is leaving: it deregistered or was evicted", node.ID)
	case c.isHandingOver(node):
		return aboutNode(slimcppb.Reason_REASON_NODE_LEAVING, node, "node %s is leaving: its pod has ended, and other nodes of its group go on", node.ID).
			withImpact(None)
	case node.State == fsm.NodeDeparted:
		return aboutNode(slimcppb.Reason_REASON_NODE_GONE, node, "node %s has departed: it has not been connected since %s", node.ID, c.at(node.LastSession.At))
	case !node.Connected():
		return c.disconnected(node)
	case node.Silent:
		return aboutNode(slimcppb.Reason_REASON_NODE_SILENT, node, "node %s is connected but does not answer: it gets no new links", node.ID)
	}
	return nil
}

// isHandingOver reports whether a node has said goodbye, and nothing is missed so far. Its applications get
// as long to connect to another node as they would after a crash.
func (c *checker) isHandingOver(node *fsm.Node) bool {
	grace := time.Duration(c.view.Fleet().GetGraces().GetDepartureMs()) * time.Millisecond
	return c.view.Replaced(node) || c.view.HasSuccessor(node) && c.now.Sub(node.LastSession.At) < grace
}

// disconnected has no impact at first. In a rollout some node is always on its way out, and it departs
// within its grace. What is lost with it then has a finding of its own.
func (c *checker) disconnected(node *fsm.Node) *Finding {
	last := node.LastSession
	f := aboutNode(slimcppb.Reason_REASON_NODE_DISCONNECTED, node, "node %s has not been connected since %s: %s", node.ID, c.at(last.At), lossReason(last.Reason))
	if node.HasSidecar() {
		f.Cause = fmt.Sprintf("node %s has been cut off since %s: %s", node.ID, c.at(last.At), c.outlookOfHeld(node))
		f.withRemedy(mendSidecar, node.ID)
	}
	grace := time.Duration(c.view.Fleet().GetGraces().GetDepartureMs()) * time.Millisecond
	if c.isRecent(last.At.Add(grace)) {
		f.Impact = None
	}
	return f
}

// outlookOfHeld says what is known of a node that is cut off. A sidecar that was killed looks the same
// until a link is reported down.
func (c *checker) outlookOfHeld(node *fsm.Node) string {
	if node.Aside.State == fsm.Unreachable {
		return "neither the replicas nor its neighbours reach it, so its machine may be off"
	}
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

func lossReason(reason slimcppb.LossReason) string {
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

// IsCutOff reports whether a node stays without a stream, and so with lists that nobody can read.
func IsCutOff(node *fsm.Node) bool {
	return node.HasSidecar() && !node.Connected() && node.State == fsm.NodePresent
}

// isUnheard reports whether a node stays although it reports nothing and takes no commands.
func isUnheard(node *fsm.Node) bool { return IsCutOff(node) || node.Connected() && node.Silent }

// staleRoutes finds a node that keeps routes which mislead messages.
func (c *checker) staleRoutes(node *fsm.Node) *Finding {
	for _, id := range node.StaleLinks {
		if link, ok := c.view.Link(id); !ok || !link.Live() || link.End(node.Group) != node.ID {
			return aboutNode(slimcppb.Reason_REASON_ROUTE_STALE, node,
				"node %s keeps routes over the former link %s, and loses messages until that connection ends", node.ID, shown(id)).
				withRemedy("set a keepalive on its server, such as keepalive: {max_connection_age: 100y, time: 3s, timeout: 5s}").
				withDetail("if the other end runs but is cut off, stop that or block it with a firewall")
		}
	}
	if len(node.StaleLinks) == 0 {
		return nil
	}
	return aboutNode(slimcppb.Reason_REASON_ROUTE_STALE, node,
		"node %s keeps routes over link %s that are no longer wanted: messages can be lost or arrive twice", node.ID, node.StaleLinks[0]).
		withImpact(Unknown)
}

// SiblingFaults returns what is wrong with a node's routes to its siblings, or nil. What a node
// without a stream holds by now is not known.
func SiblingFaults(node *fsm.Node) *fsm.SiblingFaults {
	if !node.Connected() {
		return nil
	}
	return node.SiblingFaults
}

// checkConnectionAge ends the remedy for siblings. Without that key, a restart helps for only two hours.
const checkConnectionAge = "; before that, check that each listener's keepalive has max_connection_age: 100y"

// siblingRoutes finds a node that has lost track of its siblings (protocol N12).
func (c *checker) siblingRoutes(node *fsm.Node) *Finding {
	faults := SiblingFaults(node)
	if faults == nil {
		return nil
	}
	var parts []string
	if faults.Missing.Count > 0 {
		parts = append(parts, "has no route to "+faultyRoutesText(faults.Missing))
	}
	if faults.Stale.Count > 0 {
		parts = append(parts, "keeps a stale route to "+faultyRoutesText(faults.Stale))
	}
	f := aboutNode(slimcppb.Reason_REASON_SIBLING_ROUTES, node, "node %s %s", node.ID, strings.Join(parts, ", and ")).
		withRemedy("at a site of pods, delete the pod of %s; elsewhere, gracefully restart the nodes of group %s, lowest id first", node.ID, node.Group)
	f.faults = faults
	// A node that stops with links leaves its routes over them at a third one.
	if group, ok := c.view.Group(node.Group); ok && group.Nodes > 2 {
		f.Remedy += ", and drain each for its restart"
	}
	f.Remedy += checkConnectionAge
	// A node lists a dead sibling just as one that has only lost its stream, and may offer anything.
	var away []string
	for _, id := range faults.Stale.Siblings {
		if sibling, known := c.view.Node(id); !known || !sibling.Connected() {
			away = append(away, id)
			f.dueTo(ofNode(id))
		}
	}
	if len(away) > 0 {
		f.Cause += fmt.Sprintf(", as far as can be told while %s is not connected (if it runs, fix that first)", some(away))
	}
	if len(away) < len(faults.Stale.Siblings) {
		f.Cause += "; a broadcast without a topic can leave such a route, if two of its members share a node"
		f.Remedy += "; if applications broadcast, give each broadcast a new topic"
	}
	if faults.Missing.Count == 0 && len(away) == len(faults.Stale.Siblings) {
		f.Impact = Unknown
	}
	return f
}

func faultyRoutesText(routes fsm.FaultyRoutes) string {
	var names []string
	for _, name := range atMost(routes.Names, maxNamed) {
		names = append(names, name.String())
	}
	text := some(routes.Siblings) + " for " + strings.Join(names, ", ")
	if more := routes.Count - uint64(len(names)); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// unreachedReplicas passes on that a sidecar reaches only one of several replicas.
func (c *checker) unreachedReplicas(node *fsm.Node) *Finding {
	if c.sidecar == nil || c.sidecar(node).GetUnreached() == "" {
		return nil
	}
	return aboutNode(slimcppb.Reason_REASON_REPLICAS_UNREACHED, node, "the sidecar of node %s reaches only one replica, and not %s",
		node.ID, c.sidecar(node).GetUnreached())
}
