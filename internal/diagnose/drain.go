package diagnose

import (
	"cmp"
	"fmt"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Drain says how far a node's links have moved, or how far routes lead around it if it is a hub. It is
// nil if the node is not drained.
func Drain(view *fsm.View, node *fsm.Node) *slimcppb.Drain {
	return newChecker(Input{View: view}).drain(node)
}

func (c *checker) drain(node *fsm.Node) *slimcppb.Drain {
	if !node.Drained() {
		return nil
	}
	view := c.view
	drain, links := &slimcppb.Drain{SinceUnixNanos: node.DrainedAt.UnixNano()}, view.GatewayLinks(node)
	if len(links) > 1 && view.Bypassed(node.Group) && (view.Relays(node.Group) || c.isHub(node.Group)) {
		describeBypass(view, node, uint64(len(links)), drain)
		return drain
	}
	for _, link := range links {
		if view.Obstacle(link, node) == fsm.NoObstacle {
			drain.Moving++
		} else {
			drain.Staying++
		}
	}
	if link, moving := view.Moving(node); moving {
		drain.Moving++
		drain.WaitsFor = fmt.Sprintf("the link with group %s is %v: %s",
			link.PeerGroup(node.Group), link.Status, shown(cmp.Or(link.StatusMessage, "its routes are being set")))
	}
	if drain.Staying > 0 && view.ActiveSchema() < fsm.BypassSchema && view.Relays(node.Group) {
		drain.Harm = new(`routes lead around a drained hub only after "slim-cp cluster finalize-upgrade"`)
	}
	return drain
}

// describeBypass is Drain for a hub whose nodes are all drained (protocol B1).
func describeBypass(view *fsm.View, node *fsm.Node, links uint64, drain *slimcppb.Drain) {
	if harm := harmOfStop(view, node); harm != "" {
		drain.Harm, drain.Staying = &harm, links
		if view.Relays(node.Group) && !view.HasWayAround(node.Group) {
			return // No route moves, so there is nothing to wait for.
		}
	}
	drain.Bypassed = new(true)
	if waiting := view.Unconfirmed(node); len(waiting) > 0 {
		drain.Moving, drain.WaitsFor = uint64(len(waiting)), whyUnconfirmed(waiting[0])
	}
}

// harmOfStop returns "" if the node can stop, once its neighbours have their routes.
func harmOfStop(view *fsm.View, node *fsm.Node) string {
	if view.Relays(node.Group) {
		if pair, found := view.Separates(node.Group); found {
			return fmt.Sprintf("a stop would separate groups %s and %s: they have no other way that works", pair[0], pair[1])
		}
		if pair, found := view.StillJoins(node.Group); found {
			return fmt.Sprintf("a stop would separate groups %s and %s: their other ways are too long, or pass a hub that is drained, is held down or has stepped aside",
				pair[0], pair[1])
		}
	}
	if service, found := view.SoleService(node); found {
		return fmt.Sprintf("a stop would lose %s: not every neighbour reaches another instance that is not drained", shown(service))
	}
	return ""
}

func whyUnconfirmed(neighbour *fsm.Node) string {
	switch {
	case !neighbour.Connected():
		return fmt.Sprintf("node %s reaches no replica, so it keeps its old routes", neighbour.ID)
	case neighbour.Silent:
		return fmt.Sprintf("node %s does not answer, so it keeps its old routes", neighbour.ID)
	case len(neighbour.Failures) > 0:
		return fmt.Sprintf("node %s has refused routes", neighbour.ID)
	}
	return fmt.Sprintf("node %s has yet to confirm its new routes", neighbour.ID)
}

func (c *checker) drainUnderWay(node *fsm.Node) *Finding {
	drain := c.drain(node)
	if drain.GetMoving() == 0 {
		return nil
	}
	f := aboutNode(slimcppb.Reason_REASON_NODE_DRAINED, node, "node %s is being drained: links that have yet to move: %d", node.ID, drain.GetMoving())
	if drain.GetBypassed() {
		f.Cause = fmt.Sprintf("node %s is being drained: %s", node.ID, drain.GetWaitsFor())
	}
	f.Blocking = true
	return f
}

// drained reminds of a node's mark, since a forgotten one costs a group its spare gateway, or a fleet its spare hub.
func (c *checker) drained(node *fsm.Node) *Finding {
	drain := c.drain(node)
	if drain == nil || drain.GetMoving() > 0 {
		return nil
	}
	outlook := fmt.Sprintf("links that must stay: %d", drain.GetStaying())
	if drain.GetBypassed() {
		outlook = "routes lead around it"
	}
	outlook = cmp.Or(drain.GetHarm(), outlook)
	return aboutNode(slimcppb.Reason_REASON_NODE_DRAINED, node, "node %s has been drained since %s; %s", node.ID, c.at(node.DrainedAt), outlook)
}

// aside finds a hub that is connected, and that routes lead around. That keeps the fleet from being
// converged, so that the next hub is not stopped too early. A hub without a session has other findings.
func (c *checker) aside(node *fsm.Node) *Finding {
	if !node.IsAside() || !node.Connected() {
		return nil
	}
	if node.SharesID() && node.Aside.State == fsm.Returning {
		f := aboutNode(slimcppb.Reason_REASON_NODE_ASIDE, node, "routes avoid node %s where they can, since two processes use its id", node.ID).
			withRemedy(stopDuplicate, node.ID)
		f.Blocking = false // No wait ends it.
		return f
	}
	if node.IsHeldDown() {
		return c.heldDown(node)
	}
	f := aboutNode(slimcppb.Reason_REASON_NODE_ASIDE, node, "routes avoid node %s where they can: %s", node.ID, whyAside(node.Aside.State))
	if node.Aside.State == fsm.Unreachable {
		f.withRemedy("check that its machine and its node run, and its network")
	}
	return f
}

// heldDown counts as the outage of a spare hub: it blocks nothing, since that may last for half an hour.
func (c *checker) heldDown(node *fsm.Node) *Finding {
	f := aboutNode(slimcppb.Reason_REASON_HUB_HELD_DOWN, node, "node %s has failed again and again, so routes avoid it where they can until %s",
		node.ID, c.at(node.Aside.HeldUntil)).
		withRemedy(`mend the cause; "slim-cp node undrain %s" ends the hold`, node.ID)
	f.ofHub = !c.view.AnyMember(node.Group, func(other *fsm.Node) bool { return other.Connected() && other.IsHeldDown() && other.ID < node.ID })
	return f
}

// whyAside is the reason in plain words.
func whyAside(state slimcppb.AsideState) string {
	return map[slimcppb.AsideState]string{
		fsm.Returning:   "it is back, and waits for its links and routes",
		fsm.Stopping:    "it is about to stop",
		fsm.Unreachable: "it does not say that it is well, and its neighbours do not reach it",
	}[state]
}
