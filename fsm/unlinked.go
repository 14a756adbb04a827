package fsm

import (
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A new group needs links, and a changed topology deletes some links and requires others. In a mesh of
// n groups that is n links for each group, and all later log entries would wait for them. So from
// schema 2 on, one entry creates and deletes a bounded number of links. The state stores the groups
// that are left, and the leader continues with them, one MakeLinks entry at a time.

const (
	// entryLinkBudget is how much work one entry may spend on comparing links with the topology. Each
	// pair of groups that it compares costs 1, and so does each additional segment that it searches.
	// Each link that it creates or deletes costs linkCost.
	entryLinkBudget = 16_384
	linkCost        = 128
)

// UnlinkedGroups returns the number of groups whose links have yet to be created or deleted to match
// the topology.
func (t *tables) UnlinkedGroups() int { return t.unlinked.len() }

// awaitsTopologySync reports whether a later MakeLinks command has yet to check the link of two groups
// against the topology.
func (t *tables) awaitsTopologySync(a, b string) bool {
	for _, pair := range [][2]string{{a, b}, {b, a}} {
		if rest, ok := t.unlinked.get(UnlinkedGroup{Group: pair[0]}); ok && rest.NextPeer <= pair[1] {
			return true
		}
	}
	return false
}

// makeLinks goes on creating and deleting links to match the topology, where earlier log entries ran
// out of budget.
func (a *applier) makeLinks(*slimcppb.MakeLinks) Result {
	for *a.linkBudget > 0 {
		rest, ok := a.unlinked.first()
		if !ok {
			break
		}
		a.syncGroupWithTopology(rest, "")
		*a.linkBudget-- // a group costs something even if it lacks no link
	}
	return Result{}
}

// syncGroupWithTopology deletes the links of a group that the topology does not allow, and creates
// those that the group lacks, in the order of the other groups' names. Work beyond the log entry's
// budget is left to a later MakeLinks command. prefer, which may be empty, is the id of the node that
// should dial if it can.
func (a *applier) syncGroupWithTopology(rest UnlinkedGroup, prefer string) {
	group := rest.Group
	if *a.linkBudget <= 0 {
		a.unlinked.set(rest)
		return
	}
	// Finding the group's neighbours uses up budget for each of the group's segments, or before schema
	// 5 for all segments. That cost is subtracted at the end, so that every log entry makes progress.
	segments := a.graph.SegmentCount()
	if a.hasFlowSchema() {
		segments = a.graph.SegmentCount(group)
	}
	defer func() { *a.linkBudget -= max(0, segments-1) }()
	wanted := a.graph.Neighbors(group)
	at, _ := slices.BinarySearch(wanted, rest.NextPeer)
	wanted = wanted[at:]
	linked := slices.Collect(a.linkedGroupsFrom(group, rest.NextPeer))
	for len(wanted)+len(linked) > 0 {
		peer := nextPeer(wanted, linked)
		if *a.linkBudget <= 0 {
			a.unlinked.set(UnlinkedGroup{Group: group, NextPeer: peer})
			return
		}
		*a.linkBudget--
		allowed, exists := len(wanted) > 0 && wanted[0] == peer, len(linked) > 0 && linked[0] == peer
		switch {
		case allowed && exists:
			a.reverseLinkIfForbidden(group, peer)
		case exists:
			if link, ok := a.LinkBetween(group, peer); ok {
				a.deleteLink(link, reasonNotAllowed)
				*a.linkBudget -= linkCost
			}
		case a.LinksFull():
			a.hitLinkLimit = true
		case a.canCreateLink(group, peer):
			a.createLink(group, peer, prefer)
			*a.linkBudget -= linkCost
		}
		if allowed {
			wanted = wanted[1:]
		}
		if exists {
			linked = linked[1:]
		}
	}
	a.unlinked.delete(UnlinkedGroup{Group: group})
}

// reasonNotAllowed is the status message of a link that is deleted because the topology no longer has its edge.
const reasonNotAllowed = "the topology no longer links the groups"

// nextPeer returns the smaller first element of two sorted lists, one of which may be empty.
func nextPeer(wanted, linked []string) string {
	switch {
	case len(wanted) == 0:
		return linked[0]
	case len(linked) == 0:
		return wanted[0]
	}
	return min(wanted[0], linked[0])
}

// canCreateLink reports whether createLink may succeed for two groups. It uses only the groups'
// counters, and visits none of their nodes.
func (t *tables) canCreateLink(group, peer string) bool {
	ours, known := t.Group(group)
	theirs, peerKnown := t.Group(peer)
	if !known || !peerKnown || ours.Connected == 0 || theirs.Connected == 0 {
		return false
	}
	return theirs.Dialable > 0 && t.MayDial(group, peer) || ours.Dialable > 0 && t.MayDial(peer, group)
}
