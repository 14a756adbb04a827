package fsm

import (
	"slices"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// From FlowSchema on, paths follow the links that stand (protocol N4). A link is avoided before
// it first stands, from a failed dial on, and while the leader takes a node at its end for dead.
// Each such mark moves routes in the whole fleet, so it is not set where it can change no path.

// Avoidable reports whether a path could lead around the link of two groups.
func (t *tables) Avoidable(a, b string) bool {
	return t.flows() && t.graph.Branches(a) && t.graph.Branches(b)
}

// failureMovesRoutes reports whether a link is avoided once a dial has failed. No path leads around
// the only link of a spoke, but from WitnessSchema on the callers of a service in that spoke turn to
// its other instances (protocol N10, N11).
func (t *tables) failureMovesRoutes(link *Link) bool {
	return t.Avoidable(link.SourceGroup, link.DestGroup) || t.witnesses() && t.services.len() > 0
}

// startsAvoided reports whether a new link of a pair is avoided until it stands. A link that
// replaces another leaves the pair as it was, so that no route moves for the time of one dial.
func (a *applier) startsAvoided(x, y string) bool {
	switch {
	case !a.Avoidable(x, y):
		return false
	case a.Blocked(x, y):
		return true
	}
	return !a.graphBefore.Allowed(x, y) && !a.bystander(x) && !a.bystander(y)
}

// bystander reports whether a group has come with this command and lies on no path of others,
// as in a mesh. No message has a path yet that the group's links would take away.
func (a *applier) bystander(group string) bool {
	if !slices.Contains(a.blockedChanges.moved, movedGroup{group: group}) {
		return false
	}
	is, known := a.bystanders[group]
	if !known {
		is = a.graph.KeepsPaths(group)
		a.bystanders = map[string]bool{group: is} // one command brings one group
	}
	return is
}

// Transit reports whether paths between other groups may lead through a group.
func (v *View) Transit(group string) bool { return !v.graph.KeepsPaths(group) }

// avoidLinks leads names around links of a node that is away.
func (a *applier) avoidLinks(command *slimcppb.AvoidLinks) Result {
	node, ok := a.Node(command.GetNodeId())
	switch {
	case !ok:
		return Result{Err: ErrUnknownNode}
	case node.Connected(), node.LastSession.Name != sessionNameFromProto(command.GetLastSession()):
		return Result{Err: ErrStale}
	}
	for _, id := range command.GetLinkIds() {
		if link, ok := a.Link(id); ok && link.Live() && a.Avoidable(link.SourceGroup, link.DestGroup) {
			a.setAvoided(link, true)
		}
	}
	return Result{NodeID: node.ID}
}

// trustLinks lets names take those links of a node again that have stood while it was away.
func (a *applier) trustLinks(node *Node) {
	for _, link := range slices.Collect(a.LinksOf(node.ID)) {
		if !link.Avoided || link.Status != LinkApplied {
			continue
		}
		if peer, ok := a.Node(link.PeerOf(node.ID)); ok && peer.Connected() {
			a.setAvoided(link, false)
		}
	}
}

func (a *applier) setAvoided(old *Link, avoided bool) {
	if old.Avoided != avoided {
		a.changeLink(old, func(l *Link) { l.Avoided = avoided })
	}
}
