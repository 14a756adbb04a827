package fsm

import (
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// From schema 5 (flowSchema) on, paths prefer links that are up (protocol N4). A link is avoided until
// it is first up, after a failed dial, and while the leader considers a node at its end dead. Avoiding
// a link moves routes in the whole fleet, so the flag is not set where it can change no path.

// Avoidable reports whether a detour around the link of two groups may exist: each of them has more
// than one edge.
func (t *tables) Avoidable(a, b string) bool {
	return t.hasFlowSchema() && t.graph.Branches(a) && t.graph.Branches(b)
}

// avoidsAfterFailedDial reports whether paths are to avoid a link once its dial has failed. They are if
// a detour may exist. From schema 6 on they also are if some service has several instances: a spoke's
// only link has no detour, but avoiding it sends the callers of a service in that spoke to other
// instances (protocol N10, N11).
func (t *tables) avoidsAfterFailedDial(link *Link) bool {
	return t.Avoidable(link.SourceGroup, link.DestGroup) || t.hasSiblingSchema() && t.services.len() > 0
}

// startsAvoided reports whether paths avoid a new link of two groups until it is up. A link that
// replaces another is avoided only if paths already avoid that pair of groups, so that no route moves
// just for the duration of one dial.
func (a *applier) startsAvoided(x, y string) bool {
	switch {
	case !a.Avoidable(x, y):
		return false
	case a.Blocked(x, y):
		return true
	}
	return !a.graphBefore.Allowed(x, y) && !a.isNewNonTransitGroup(x) && !a.isNewNonTransitGroup(y)
}

// isNewNonTransitGroup reports whether this command has added the group, and no path between other
// groups passes it, as in a mesh. No existing path then moves to the group's links before they are up.
func (a *applier) isNewNonTransitGroup(group string) bool {
	if !slices.Contains(a.blockedChanges.addedOrRemoved, addedOrRemovedGroup{group: group}) {
		return false
	}
	is, known := a.nonTransitCache[group]
	if !known {
		is = a.graph.KeepsPaths(group)
		a.nonTransitCache = map[string]bool{group: is} // a command adds at most one group, so one entry is enough
	}
	return is
}

// Transit reports whether paths between other groups may lead through a group.
func (v *View) Transit(group string) bool { return !v.graph.KeepsPaths(group) }

// avoidLinks marks links of a disconnected node as avoided, so that paths take a detour around them.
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

// stopAvoidingLinks clears Avoided on the links of a reconnected node that have stayed up, if their
// other end is connected too.
func (a *applier) stopAvoidingLinks(node *Node) {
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
