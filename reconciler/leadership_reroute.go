package reconciler

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// rerouteAfter is how often in a row a dial may fail until another one is tried
// (protocol C11).
const rerouteAfter = 3

// reroute lets somebody else make a link that keeps failing: another node of the
// dialling group, another endpoint of the other group, the other direction, and
// when all have failed the node's own settings in a full state, since an
// increment ignores them. From then on names are led around the pair where
// another path exists. There is no full state then: its dial has no bound, and a
// node that waits in it could not be told of any other path.
func (l *leadership) reroute(view *fsm.View, link *fsm.Link) {
	command := &slimcppb.ReplaceLink{
		LinkId: link.ID, Revision: link.SourceRevision,
		Reason: "dialling failed: " + link.StatusMessage,
	}
	source, dialled, found := nextAttempt(view, link)
	gone := !found && !link.FullState && l.replaceWithoutEndpoint(view, link)
	switch {
	case found:
		command.SourceNodeId, command.DialledNodeId = source, dialled
		l.Logger.Info("trying another way to make a link", "link", link.ID, "source", source, "destination", dialled)
	case !link.FullState && !gone && hasSession(view, link.EndpointNode) && !view.WayAround(link.SourceGroup, link.DestGroup):
		command.FullState, command.Exhausted = true, true
		l.Logger.Info("a link is dialled with the node's own settings", "link", link.ID, "source", link.SourceNode)
	case !link.Exhausted || len(link.Tried) > 0:
		command.Exhausted = true
		l.Logger.Info("every way to make a link failed; routes avoid it where they can", "link", link.ID,
			"groups", []string{link.SourceGroup, link.DestGroup})
	default:
		return // only time can help
	}
	l.outbox.send(outgoing{command: &slimcppb.Command{Payload: &slimcppb.Command_ReplaceLink{ReplaceLink: command}}})
}

// maxTried bounds the ways that are tried before the full state, and with it what
// the state remembers of them.
const maxTried = 8

// nextAttempt returns who dials whom next, of those that have not failed. The
// kinds of ways take turns, so that a large group does not use the tries up with
// one of them.
func nextAttempt(view *fsm.View, link *fsm.Link) (source, dialled string, found bool) {
	if len(link.Tried) >= maxTried {
		return "", "", false
	}
	ours, theirs := view.LinkCandidates(link.SourceGroup), view.LinkCandidates(link.DestGroup)
	if len(link.Tried) < triesUndrained {
		if source, dialled, found = nextAmong(view, link, fsm.Undrained(ours), fsm.Undrained(theirs)); found {
			return source, dialled, true
		}
	}
	return nextAmong(view, link, drainedFirst(ours), drainedFirst(theirs))
}

// triesUndrained is how many other ways are tried before a drained node may hold a link again
// (protocol D7). It goes first then, since it may be the only one that can make the link.
const triesUndrained = 2

func drainedFirst(nodes []*fsm.Node) []*fsm.Node {
	drained := slices.DeleteFunc(slices.Clone(nodes), func(node *fsm.Node) bool { return !node.Drained() })
	return append(drained, fsm.Undrained(nodes)...)
}

// nextAmong is nextAttempt for some nodes of the link's source group, and some of the other.
func nextAmong(view *fsm.View, link *fsm.Link, ours, theirs []*fsm.Node) (source, dialled string, found bool) {
	same := slices.DeleteFunc(fsm.Dialable(theirs), func(node *fsm.Node) bool { return node.ID != link.EndpointNode })
	kinds := []struct{ dialling, dialled []*fsm.Node }{
		{ours, same},                 // another node of the dialling group
		{ours, fsm.Dialable(theirs)}, // another endpoint
		{theirs, fsm.Dialable(ours)}, // the other direction
	}
	for i := range kinds {
		kind := kinds[(len(link.Tried)+i)%len(kinds)]
		if source, dialled, found = firstUntried(view, link, kind.dialling, kind.dialled); found {
			return source, dialled, true
		}
	}
	return "", "", false
}

// firstUntried returns the first pair that has not failed since the link last
// stood.
func firstUntried(view *fsm.View, link *fsm.Link, dialling, dialled []*fsm.Node) (string, string, bool) {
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
