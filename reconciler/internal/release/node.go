package release

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/linkstate"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
)

// Node is the part of a driver's state that this package needs. The driver's lock must be held while it is used.
type Node struct {
	ID, Group  string
	Mirror     *mirror.Mirror
	LinkStates linkstate.Table
	// Channels recognises the names of channels, whose unwanted routes may stay if the node cannot
	// delete them (protocol N13).
	Channels interface{ IsChannel(fsm.Name) bool }
}

func (n Node) hasSiblings(view *fsm.View) bool {
	group, ok := view.Group(n.Group)
	return ok && group.Present > 1
}

// mustRelease reports whether the node's route of a name over a link has to be removed. A channel's
// route over a link that stays in use need not, so nothing waits for it.
func (n Node) mustRelease(view *fsm.View, forwarding fsm.ForwardingLinks, linkID string, name desired.Name) bool {
	if desired.ShouldRouteOver(forwarding, linkID, name) {
		return false
	}
	link, ok := view.Link(linkID)
	return !ok || !link.UsedBy(n.ID) || !n.Channels.IsChannel(name.Key.Name())
}

// PendingReleases returns the node's old routes that must go before their names may move within the
// group, sorted by link id. The routes in setting count as installed. Links that the state does not
// know are left out, unless manages accepts them. routesKnown is false until the node's routes have
// been read or guessed.
func (n Node) PendingReleases(view *fsm.View, setting []mirror.Key, manages func(linkID string) bool) (found []Pending, routesKnown bool) {
	record, ok := view.Node(n.ID)
	if !ok || timeoutForGroupSize(view, record, briefTimeout) == 0 {
		return nil, true
	}
	s := oldRouteCollector{Node: n, view: view, nodeState: record, forwarding: view.ForwardingLinks(n.ID)}
	for id, observed := range n.Mirror.LinksAfterSetting(setting) {
		switch link, known := view.Link(id); {
		case !observed.LossReportedAt.IsZero(), !known && !manages(id):
		case known && link.UsedBy(n.ID):
			s.addRoutesOfUsedLink(id, observed)
		default:
			s.addRoutesOfUnusedLink(id, observed)
		}
	}
	for id, state := range n.LinkStates {
		if state.UnreportedLoss != nil {
			s.addRoutesOfEndedLink(id, state)
		}
	}
	slices.SortStableFunc(s.pending, func(a, b Pending) int { return strings.Compare(a.LinkID, b.LinkID) })
	return s.pending, n.Mirror.ListsWereRead || n.Mirror.RoutesAreGuessed
}

// oldRouteCollector gathers the routes that one node must lose before their names may move within its group.
type oldRouteCollector struct {
	Node
	view       *fsm.View
	nodeState  *fsm.Node
	forwarding fsm.ForwardingLinks
	pending    []Pending
}

// addRoutesOfUsedLink collects the unwanted routes over a link that stays in use. Only those that the
// node has refused to delete count.
func (s *oldRouteCollector) addRoutesOfUsedLink(id string, observed *mirror.Link) {
	state := s.LinkStates.GetOrAdd(id)
	if !state.RefusedRouteDeletion {
		return
	}
	stuck := s.namesToRelease(id, observed.RoutedNames(true))
	if len(stuck) == 0 {
		state.UndeletableRouteWait.Stop() // No sibling waits for these routes now. Reset the timer, since one may do so much later.
		return
	}
	s.add(slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION, id, stuck, s.deadline(state.UndeletableRouteWait.Start(), KeepaliveTimeout))
}

func (s *oldRouteCollector) addRoutesOfUnusedLink(id string, observed *mirror.Link) {
	clock := &s.LinkStates.GetOrAdd(id).OldRoutesWait
	stuck, deletable := s.namesToRelease(id, observed.RoutedNames(true)), s.namesToRelease(id, observed.RoutedNames(false))
	if len(stuck)+len(deletable) == 0 {
		clock.Stop()
		return
	}
	limit := KeepaliveTimeout
	if !observed.Outgoing {
		limit = releaseTimeout // The node cannot end a connection that it has accepted.
	}
	until := s.deadline(clock.Start(), limit)
	s.add(slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION, id, stuck, until)
	s.add(slimcppb.WaitReason_WAIT_REASON_OLD_ROUTE, id, deletable, until)
}

func (s *oldRouteCollector) addRoutesOfEndedLink(id string, state *linkstate.Record) {
	until := s.deadline(state.UnreportedLoss.Since, KeepaliveTimeout)
	s.add(slimcppb.WaitReason_WAIT_REASON_REPORT, id, s.namesToRelease(id, maps.Keys(state.UnreportedLoss.Names)), until)
	if !time.Now().Before(until) && time.Since(state.UnreportedLoss.Since) >= s.lossReportTimeout(s.view, state.UnreportedLoss) {
		state.UnreportedLoss = nil
	}
}

// peerRoundTrip is what a node may take to withdraw one name from a peer in another zone.
const peerRoundTrip = 5 * time.Millisecond

// lossReportTimeout bounds how long new routes at a node wait until that node has reported a lost link
// which carried their names.
//
// Say that a link with 1,000 names ends, and that the node's peer is 2 ms away. The node withdraws one
// name after the other from the peer. After 2 s it reports them, and forgets how to delete any route of
// them. If it has routed them over the other hub meanwhile, only the end of that healthy link removes
// those routes.
//
// The node waits 5 s for a dead peer after each name, so then no wait would be long enough.
func (n Node) lossReportTimeout(view *fsm.View, ended *linkstate.LostConnection) time.Duration {
	if view.AnyMember(n.Group, func(node *fsm.Node) bool { return node.State == fsm.NodePresent && (!node.Connected() || node.Silent) }) {
		return 0
	}
	return min(time.Duration(len(ended.Names))*peerRoundTrip, KeepaliveTimeout)
}

// namesToRelease returns those of the routed names whose route over a link the node must lose. It
// leaves out the names that nobody announces, since no sibling wants to route those.
func (s *oldRouteCollector) namesToRelease(linkID string, routed iter.Seq[fsm.NameKey]) map[fsm.NameKey]struct{} {
	names := map[fsm.NameKey]struct{}{}
	for key := range routed {
		if name := desired.LookUp(s.view, key); name.Record != nil && s.mustRelease(s.view, s.forwarding, linkID, name) {
			names[key] = struct{}{}
		}
	}
	return names
}

func (s *oldRouteCollector) deadline(since time.Time, limit time.Duration) time.Time {
	return since.Add(timeoutForGroupSize(s.view, s.nodeState, limit))
}

func (s *oldRouteCollector) add(reason slimcppb.WaitReason, linkID string, names map[fsm.NameKey]struct{}, until time.Time) {
	if len(names) > 0 && time.Now().Before(until) {
		s.pending = append(s.pending, Pending{fsm.RouteWait{Reason: reason, NodeID: s.ID, LinkID: linkID}, names, until})
	}
}

// OnLinkEnded records that a connection in the mirror has ended, with the routes of some names. It
// reports whether these names now wait until the node reports the loss.
func (n Node) OnLinkEnded(view *fsm.View, linkID string, names iter.Seq[fsm.NameKey]) bool {
	if observed, _ := n.Mirror.Link(linkID); !n.hasSiblings(view) || !observed.LossReportedAt.IsZero() {
		return false
	}
	// A link keeps its id when it heals, so each loss starts a wait of its own.
	ended := &linkstate.LostConnection{Names: map[fsm.NameKey]struct{}{}, Since: time.Now()}
	for name := range names {
		ended.Names[name] = struct{}{}
	}
	if len(ended.Names) == 0 {
		return false
	}
	state := n.LinkStates.GetOrAdd(linkID)
	if before := state.UnreportedLoss; before != nil && time.Since(before.Since) < KeepaliveTimeout {
		maps.Copy(before.Names, ended.Names) // Merge with the earlier names: each failed deletion adds only one.
		ended.Names = before.Names
	}
	state.UnreportedLoss = ended
	return true
}

// OnWithdrawal treats a withdrawal as the node's report of each lost link that carried the name. It
// reports whether there was such a link.
func (n Node) OnWithdrawal(name fsm.NameKey) (reported bool) {
	for id, state := range n.LinkStates {
		if state.UnreportedLoss.CarriedName(name) {
			state.UnreportedLoss, reported = nil, true
			n.Mirror.RecordLossReport(id)
		}
	}
	return reported
}

// OnDeletionRefused records that a route over a link has to stay until the connection ends.
func (n Node) OnDeletionRefused(linkID string) {
	state := n.LinkStates.GetOrAdd(linkID)
	state.RefusedRouteDeletion = true
	state.UndeletableRouteWait.Stop() // An earlier refusal must not shorten the wait for this one.
}

// ResetReleaseWaits stops the timers that bound the wait for old routes, for the links that the node
// uses again. A link keeps its id when it heals, and must get the whole wait when it next falls out of
// use.
func (n Node) ResetReleaseWaits(view *fsm.View) {
	for id, state := range n.LinkStates {
		if !state.OldRoutesWait.Running() {
			continue
		}
		if link, ok := view.Link(id); ok && link.UsedBy(n.ID) {
			state.OldRoutesWait.Stop()
		}
	}
}

// RemoteEndWait returns how much longer at most the node keeps the connections of removed links open,
// so that the groups at their other ends can delete their routes first.
func (n Node) RemoteEndWait(view *fsm.View, linkIDs []string, planOf func(group string) Plan) (longest time.Duration) {
	for _, id := range linkIDs {
		if link, ok := view.Link(id); ok && planOf(link.DestGroup).mustKeepOpen(link) {
			longest = max(longest, time.Until(n.LinkStates.GetOrAdd(id).RemoteEndWait.Start().Add(briefTimeout)))
		}
	}
	return longest
}

// OnLinkClosed records that the node has ended a link's connection. It resets the link's timer, since
// the link may come back under the same id.
func (n Node) OnLinkClosed(linkID string) {
	n.LinkStates.GetOrAdd(linkID).RemoteEndWait.Stop()
	n.Mirror.RemoveLink(linkID)
}
