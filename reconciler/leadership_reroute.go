package reconciler

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// rerouteAfter is how often in a row a dial may fail before another source, endpoint or direction is
// tried (protocol C11).
const rerouteAfter = 3

// reroute proposes another option for a link whose dial keeps failing: another node of the dialling
// group, another endpoint of the other group, or the other direction. When all have failed, routes take
// a detour around the two groups' link. Only if there is no detour is the link dialled by a full state,
// which unlike a delta (an incremental command) uses the node's own settings. That is the last resort:
// such a dial has no timeout, and the node takes no routes while it waits.
func (l *leadership) reroute(view *fsm.View, link *fsm.Link) {
	command := &slimcppb.ReplaceLink{
		LinkId: link.ID, Revision: link.SourceRevision,
		Reason: "dialling failed: " + link.StatusMessage,
	}
	source, dialled, found := nextDialPair(view, link)
	gone := !found && !link.FullState && l.replaceIfDialledNodeGone(view, link)
	switch {
	case found:
		command.SourceNodeId, command.DialledNodeId = source, dialled
		l.Logger.Info("trying another way to make a link", "link", link.ID, "source", source, "destination", dialled)
	case !link.FullState && !gone && hasSession(view, link.EndpointNode) && !view.Detour(link.SourceGroup, link.DestGroup):
		command.FullState, command.Exhausted = true, true
		l.Logger.Info("a link is dialled with the node's own settings", "link", link.ID, "source", link.SourceNode)
	case !link.Exhausted || len(link.Tried) > 0:
		command.Exhausted = true
		l.Logger.Info("every way to make a link failed; routes avoid it where they can", "link", link.ID,
			"groups", []string{link.SourceGroup, link.DestGroup})
	default:
		return // nothing is left to try but further redials
	}
	l.outbox.send(queuedProposal{command: &slimcppb.Command{Payload: &slimcppb.Command_ReplaceLink{ReplaceLink: command}}})
}

// maxTriedPairs is how many pairs of dialling and dialled node are tried for a failing link before it
// is dialled by a full state. It also bounds the failed attempts that the state stores.
const maxTriedPairs = 8

// nextDialPair returns the ids of the source and the dialled node for a link's next attempt, among the
// pairs that have not failed. It alternates between another source, another endpoint and the other
// direction, so that a large group does not use up all tries with one of these.
func nextDialPair(view *fsm.View, link *fsm.Link) (source, dialled string, found bool) {
	if len(link.Tried) >= maxTriedPairs {
		return "", "", false
	}
	ours, theirs := view.LinkCandidates(link.SourceGroup), view.LinkCandidates(link.DestGroup)
	if len(link.Tried) < maxUndrainedTries {
		if source, dialled, found = nextDialPairAmong(view, link, fsm.Undrained(ours), fsm.Undrained(theirs)); found {
			return source, dialled, true
		}
	}
	return nextDialPairAmong(view, link, drainedFirst(ours), drainedFirst(theirs))
}

// maxUndrainedTries is how many other options are tried before a drained node may get a link again
// (protocol D7). The drained node goes first then, since it may be the only one that can make the link.
const maxUndrainedTries = 2

func drainedFirst(nodes []*fsm.Node) []*fsm.Node {
	drained := slices.DeleteFunc(slices.Clone(nodes), func(node *fsm.Node) bool { return !node.Drained() })
	return append(drained, fsm.Undrained(nodes)...)
}

// nextDialPairAmong returns an untried pair of source and dialled node for a link. It chooses from
// ours, nodes of the link's source group, and theirs, nodes of its destination group.
func nextDialPairAmong(view *fsm.View, link *fsm.Link, ours, theirs []*fsm.Node) (source, dialled string, found bool) {
	same := slices.DeleteFunc(fsm.Dialable(theirs), func(node *fsm.Node) bool { return node.ID != link.EndpointNode })
	kinds := []struct{ dialling, dialled []*fsm.Node }{
		{ours, same},                 // another node of the dialling group
		{ours, fsm.Dialable(theirs)}, // another endpoint
		{theirs, fsm.Dialable(ours)}, // the other direction
	}
	for i := range kinds {
		kind := kinds[(len(link.Tried)+i)%len(kinds)]
		if source, dialled, found = firstUntriedPair(view, link, kind.dialling, kind.dialled); found {
			return source, dialled, true
		}
	}
	return "", "", false
}

// firstUntriedPair returns the first pair of nodes that has not failed since the link was last up.
func firstUntriedPair(view *fsm.View, link *fsm.Link, dialling, dialled []*fsm.Node) (string, string, bool) {
	for _, to := range dialled {
		for _, from := range dialling {
			attempt := fsm.Attempt(from.ID, to.ID)
			isNew := attempt != fsm.Attempt(link.SourceNode, link.EndpointNode) && !slices.Contains(link.Tried, attempt)
			if isNew && view.MayDial(from.Group, to.Group) {
				return from.ID, to.ID, true
			}
		}
	}
	return "", "", false
}
