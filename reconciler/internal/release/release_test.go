package release

import (
	"context"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
)

func onlyName() map[fsm.NameKey]struct{} { return map[fsm.NameKey]struct{}{statetest.Name.Key(): {}} }

// listing is a sibling that holds nothing, and has a fixed answer about the routes to its peers.
type listing struct {
	names map[fsm.NameKey]struct{}
	err   error
}

func (listing) Pending(*fsm.View) ([]Pending, bool) { return nil, true }
func (listing) Offers(fsm.NameKey) bool             { return false }

func (l listing) PeerRoutes(_ *fsm.Node, done func(map[fsm.NameKey]struct{}, error)) {
	done(l.names, l.err)
}

func idleBoard(view *fsm.View) *Coordinator {
	return NewCoordinator(view, CoordinatorOptions{ReplanAfter: func(string, time.Duration) {}, ProposeReleased: func(string, uint64) {}})
}

func TestAReleaseTakesNothingFromItsOwnNodeOrFromAChannel(t *testing.T) {
	plan := Plan{pendingReleases: []Pending{{
		Reason: slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION, NodeID: "a/1", names: onlyName(), deadline: time.Now().Add(time.Hour),
	}}}
	if own, sibling := plan.waitForSiblings("a/1", statetest.Name.Key()), plan.waitForSiblings("a/2", statetest.Name.Key()); own.Left != 0 || sibling.Left <= 0 {
		t.Errorf("the node waits for %v, and its sibling for %v", own.Left, sibling.Left)
	}
	for second, want := range map[string]bool{"b": true, "c": false} {
		record := &fsm.NameRecord{Announcers: []fsm.Announcer{{Group: "b"}, {Group: second}}}
		if got := plan.mustGiveUpName("a/2", desired.Name{Key: statetest.Name.Key(), Record: record}); got != want {
			t.Errorf("a name of the groups b and %s is recalled: %t", second, got)
		}
	}
}

func TestARemovedLinkIsKeptWhileItsFarEndMayHaveRoutesOverIt(t *testing.T) {
	withSource(t, func(t *testing.T, _ Node, view *fsm.View, link *fsm.Link) {
		for reason, want := range map[slimcppb.WaitReason]bool{
			slimcppb.WaitReason_WAIT_REASON_OLD_ROUTE: true, slimcppb.WaitReason_WAIT_REASON_UNREAD: true, slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION: false,
		} {
			r := Pending{Reason: reason, NodeID: link.DestNode, deadline: time.Now().Add(time.Second)}
			if reason != slimcppb.WaitReason_WAIT_REASON_UNREAD {
				r.LinkID, r.names = link.ID, onlyName()
			}
			if got := planGroup(view, []Pending{r}, map[string]Member{"sibling": listing{}}).mustKeepOpen(link); got != want {
				t.Errorf("for %v the link is kept: %t", reason, got)
			}
		}
	})
}

func TestAGroupOfTwoWaitsBrieflyAndInAFailoverNotAtAll(t *testing.T) {
	withSource(t, func(t *testing.T, _ Node, view *fsm.View, link *fsm.Link) {
		node, _ := view.Node(link.DestNode)
		gone, board := *node, idleBoard(view)
		gone.Sessions, board.closeDeadlines = nil, map[string]time.Time{node.ID: time.Now().Add(KeepaliveTimeout)}
		for n, want := range map[*fsm.Node]time.Duration{node: briefTimeout, &gone: 0} {
			if got := time.Until(board.queryDeadline(n, &siblingQuery{since: time.Now()}, &siblingResult{namesRoutedToNode: onlyName()})); got != want {
				t.Errorf("connected: %t: the wait is %v, want %v", n.Connected(), got, want)
			}
		}
	})
}

func TestEachLossOfAnUnreadNodeIsWaitedFor(t *testing.T) {
	withSource(t, func(t *testing.T, _ Node, view *fsm.View, link *fsm.Link) {
		source, _ := view.Node(link.SourceNode)
		node, board := *source, idleBoard(view)
		for node.Releasing = 1; node.Releasing <= 2; node.Releasing++ {
			if found := board.pendingReleases(&node, nil); len(found) != 1 || time.Until(found[0].deadline) != KeepaliveTimeout {
				t.Errorf("after loss %d the releases are %v", node.Releasing, found)
			}
			wait(time.Minute)
		}
	})
}

func TestSiblingEndsAWaitOnlyByItsList(t *testing.T) {
	withSource(t, func(t *testing.T, _ Node, view *fsm.View, link *fsm.Link) {
		waits := func(group, id, peer string, answers ...listing) bool {
			record, _ := view.Node(fsm.NodeID(group, id))
			node, board := *record, idleBoard(view)
			node.Releasing = 1
			board.pendingReleases(&node, nil)
			for _, answer := range answers {
				wait(queryInterval)
				board.pendingReleases(&node, map[string]Member{fsm.NodeID(group, peer): answer})
			}
			return len(board.pendingReleases(&node, nil)) > 0
		}
		offered, none := listing{names: onlyName()}, map[fsm.NameKey]struct{}{}
		if waits(link.SourceGroup, "x", "y", offered, listing{names: none}) {
			t.Error("the wait goes on after the route has gone")
		}
		if !waits(link.SourceGroup, "x", "y", offered, listing{names: none, err: context.DeadlineExceeded}) {
			t.Error("a list that failed has ended the wait")
		}
		if waits(link.DestGroup, "z", "n1", offered) {
			t.Error("a name of the node's own application is waited for")
		}
	})
}

func TestAnUnreadNodeDelaysEveryNameAtItsSiblings(t *testing.T) {
	unread := fsm.RouteWait{Reason: slimcppb.WaitReason_WAIT_REASON_UNREAD, NodeID: "a/1"}
	plan := Plan{pendingReleases: []Pending{{RouteWait: unread, deadline: time.Now().Add(time.Hour)}}}
	if got := plan.waitForSiblings("a/2", statetest.Name.Key()); got.Left <= 0 {
		t.Errorf("the sibling waits for %v", got.Left)
	}
}
