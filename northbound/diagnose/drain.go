package diagnose

import (
	"cmp"
	"fmt"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/text/shell"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// DrainProgress returns the progress of a node's drain: how far its links have moved or, for a hub, how far
// routes lead around it. It returns nil if the node is not drained.
func DrainProgress(view *fsm.View, node *fsm.Node) *slimcppb.Drain {
	return newChecker(Input{View: view}).drainProgress(node)
}

func (c *checker) drainProgress(node *fsm.Node) *slimcppb.Drain {
	if !node.Drained() {
		return nil
	}
	view := c.view
	drain, links := &slimcppb.Drain{SinceUnixNanos: node.DrainedAt.UnixNano()}, view.GatewayLinks(node)
	if len(links) > 1 && view.Bypassed(node.Group) && (view.Relays(node.Group) || c.isHub(node.Group)) {
		fillHubDrainProgress(view, node, uint64(len(links)), drain)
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
			link.PeerGroup(node.Group), link.Status, shortenValue(cmp.Or(link.StatusMessage, "its routes are being set")))
	}
	return drain
}

// fillHubDrainProgress fills in the progress of the drain of a hub whose nodes are all drained: how
// many neighbours have yet to acknowledge routes around it, and what its stop would lose (protocol B1).
func fillHubDrainProgress(view *fsm.View, node *fsm.Node, links uint64, drain *slimcppb.Drain) {
	if harm := describeLossIfStopped(view, node); harm != "" {
		drain.Harm, drain.Staying = &harm, links
		if view.Relays(node.Group) && !view.HasDetour(node.Group) {
			return // no other path exists, so no route moves and there is nothing to wait for
		}
	}
	drain.Bypassed = new(true)
	if waiting := view.Unconfirmed(node); len(waiting) > 0 {
		drain.Moving, drain.WaitsFor = uint64(len(waiting)), whyNewRoutesUnconfirmed(waiting[0])
	}
}

// describeLossIfStopped describes what would be lost if the node stopped after its neighbours have their new
// routes. It returns "" if nothing would.
func describeLossIfStopped(view *fsm.View, node *fsm.Node) string {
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
		return fmt.Sprintf("a stop would lose %s: not every neighbour reaches another instance that is not drained", shortenValue(service))
	}
	return ""
}

func whyNewRoutesUnconfirmed(neighbour *fsm.Node) string {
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

func (c *checker) checkDraining(node *fsm.Node) *Finding {
	drain := c.drainProgress(node)
	if drain.GetMoving() == 0 {
		return nil
	}
	f := nodeFinding(slimcppb.Reason_REASON_NODE_DRAINED, node, "node %s is being drained: links that have yet to move: %d", node.ID, drain.GetMoving())
	if drain.GetBypassed() {
		f.Cause = fmt.Sprintf("node %s is being drained: %s", node.ID, drain.GetWaitsFor())
	}
	f.Blocking = true
	return f
}

// checkDrained reminds the operator of a node whose drain is complete, since a forgotten drain costs a
// group its spare gateway, or a fleet its spare hub.
func (c *checker) checkDrained(node *fsm.Node) *Finding {
	drain := c.drainProgress(node)
	if drain == nil || drain.GetMoving() > 0 {
		return nil
	}
	outlook := fmt.Sprintf("links that must stay: %d", drain.GetStaying())
	if drain.GetBypassed() {
		outlook = "routes lead around it"
	}
	outlook = cmp.Or(drain.GetHarm(), outlook)
	return nodeFinding(slimcppb.Reason_REASON_NODE_DRAINED, node, "node %s has been drained since %s; %s", node.ID, c.formatTime(node.DrainedAt), outlook)
}

// checkSteppedAside finds a connected hub that routes lead around, because it is stopping, unreachable,
// returning or held down. That finding keeps the fleet from being converged, so that the next hub is
// not stopped too early. A disconnected hub has other findings.
func (c *checker) checkSteppedAside(node *fsm.Node) *Finding {
	if !node.IsAside() || !node.Connected() {
		return nil
	}
	if node.SharesID() && node.Aside.State == fsm.Returning {
		f := nodeFinding(slimcppb.Reason_REASON_NODE_ASIDE, node, "routes avoid node %s where they can, since two processes use its id", node.ID).
			withRemedy(duplicateRemedy, node.ID)
		f.Blocking = false // Waiting does not resolve a duplicate id.
		return f
	}
	if node.IsHeldDown() {
		return c.holdDownFinding(node)
	}
	f := nodeFinding(slimcppb.Reason_REASON_NODE_ASIDE, node, "routes avoid node %s where they can: %s", node.ID, asideStateText(node.Aside.State))
	if node.Aside.State == fsm.Unreachable {
		f.withRemedy("check that its machine and its node run, and its network")
	}
	return f
}

// holdDownFinding returns the finding for a hub that is held down. Like the outage of a spare hub it
// does not block convergence, since a hold-down may last for half an hour.
func (c *checker) holdDownFinding(node *fsm.Node) *Finding {
	f := nodeFinding(slimcppb.Reason_REASON_HUB_HELD_DOWN, node, "node %s has failed again and again, so routes avoid it where they can until %s",
		node.ID, c.formatTime(node.Aside.HeldUntil)).
		withRemedy(`mend the cause; "%s" ends the hold`, shell.Command("slim-cp node undrain %s", node.ID))
	f.isHubOutage = !c.view.AnyMember(node.Group, func(other *fsm.Node) bool { return other.Connected() && other.IsHeldDown() && other.ID < node.ID })
	return f
}

// asideStateText describes in plain words why routes lead around a hub.
func asideStateText(state slimcppb.AsideState) string {
	return map[slimcppb.AsideState]string{
		fsm.Returning:   "it is back, and waits for its links and routes",
		fsm.Stopping:    "it is about to stop",
		fsm.Unreachable: "it does not report that it is healthy, and its neighbours do not reach it",
	}[state]
}
