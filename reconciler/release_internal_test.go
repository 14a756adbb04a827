package reconciler

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

func onlyTimerName() map[fsm.NameKey]struct{} { return map[fsm.NameKey]struct{}{timerName.Key(): {}} }

// listing is a sibling that holds nothing, and has a fixed answer about the routes to its peers.
type listing struct {
	names map[fsm.NameKey]struct{}
	err   error
}

func (listing) releases(*fsm.View) ([]release, bool) { return nil, true }
func (listing) offers(fsm.NameKey) bool              { return false }

func (l listing) peerRoutes(_ *fsm.Node, done func(map[fsm.NameKey]struct{}, error)) {
	done(l.names, l.err)
}

func idleBoard(view *fsm.View) *releaseBoard {
	return &releaseBoard{view: view, marked: map[string]*markedNode{}, reviewAfter: func(string, time.Duration) {}, released: func(string, uint64) {}}
}

func TestAReleaseTakesNothingFromItsOwnNodeOrFromAChannel(t *testing.T) {
	plan := groupPlan{releases: []release{{
		RouteWait: fsm.RouteWait{Reason: slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION, NodeID: "a/1"}, names: onlyTimerName(), until: time.Now().Add(time.Hour),
	}}}
	if own, sibling := plan.waitOf("a/1", timerName.Key()), plan.waitOf("a/2", timerName.Key()); own.left != 0 || sibling.left <= 0 {
		t.Errorf("the node waits for %v, and its sibling for %v", own.left, sibling.left)
	}
	for second, want := range map[string]bool{"b": true, "c": false} {
		record := &fsm.NameRecord{Announcers: []fsm.Announcer{{Group: "b"}, {Group: second}}}
		if got := plan.recalled("a/2", markedName{timerName.Key(), record}); got != want {
			t.Errorf("a name of the groups b and %s is recalled: %t", second, got)
		}
	}
}

func TestARemovedLinkIsKeptWhileItsFarEndMayHaveRoutesOverIt(t *testing.T) {
	withSource(t, func(t *testing.T, _ *driver, view *fsm.View, link *fsm.Link) {
		for reason, want := range map[slimcppb.WaitReason]bool{
			slimcppb.WaitReason_WAIT_REASON_OLD_ROUTE: true, slimcppb.WaitReason_WAIT_REASON_UNREAD: true, slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION: false,
		} {
			r := release{RouteWait: fsm.RouteWait{Reason: reason, NodeID: link.DestNode}, until: time.Now().Add(time.Second)}
			if reason != slimcppb.WaitReason_WAIT_REASON_UNREAD {
				r.LinkID, r.names = link.ID, onlyTimerName()
			}
			if got := planGroup(view, []release{r}, map[string]holder{"sibling": listing{}}).keeps(link); got != want {
				t.Errorf("for %v the link is kept: %t", reason, got)
			}
		}
	})
}

func TestAGroupOfTwoWaitsBrieflyAndInAFailoverNotAtAll(t *testing.T) {
	withSource(t, func(t *testing.T, _ *driver, view *fsm.View, link *fsm.Link) {
		node, _ := view.Node(link.DestNode)
		gone, board := *node, idleBoard(view)
		gone.Sessions, board.ends = nil, map[string]time.Time{node.ID: time.Now().Add(keepaliveLimit)}
		for n, want := range map[*fsm.Node]time.Duration{node: briefLimit, &gone: 0} {
			if got := time.Until(board.inquiryEnd(n, &inquiry{since: time.Now()}, &testimony{listed: onlyTimerName()})); got != want {
				t.Errorf("connected: %t: the wait is %v, want %v", n.Connected(), got, want)
			}
		}
	})
}

func TestEachLossOfAnUnreadNodeIsWaitedFor(t *testing.T) {
	withSource(t, func(t *testing.T, _ *driver, view *fsm.View, link *fsm.Link) {
		source, _ := view.Node(link.SourceNode)
		node, board := *source, idleBoard(view)
		for node.Releasing = 1; node.Releasing <= 2; node.Releasing++ {
			if found := board.releasesOf(&node, nil); len(found) != 1 || time.Until(found[0].until) != keepaliveLimit {
				t.Errorf("after loss %d the releases are %v", node.Releasing, found)
			}
			wait(time.Minute)
		}
	})
}

func TestAWitnessEndsAWaitOnlyByItsList(t *testing.T) {
	withSource(t, func(t *testing.T, _ *driver, view *fsm.View, link *fsm.Link) {
		waits := func(group, id, witness string, answers ...listing) bool {
			record, _ := view.Node(fsm.NodeID(group, id))
			node, board := *record, idleBoard(view)
			node.Releasing = 1
			board.releasesOf(&node, nil)
			for _, answer := range answers {
				wait(witnessPause)
				board.releasesOf(&node, map[string]holder{fsm.NodeID(group, witness): answer})
			}
			return len(board.releasesOf(&node, nil)) > 0
		}
		offered, none := listing{names: onlyTimerName()}, map[fsm.NameKey]struct{}{}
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

func TestHowLongRoutesOverAnOldLinkAreWaitedFor(t *testing.T) {
	withSource(t, func(t *testing.T, source *driver, view *fsm.View, link *fsm.Link) {
		node, _ := view.Node(fsm.NodeID(link.SourceGroup, "x")) // It holds no end of the link.
		session, _ := node.CommandSession()
		for name, c := range map[string]struct {
			outgoing, inFlight bool
			want               time.Duration
		}{"dialled": {true, false, keepaliveLimit}, "accepted": {false, false, releaseLimit}, "being set": {true, true, keepaliveLimit}} {
			d := newDriver(source.l, node, session, view)
			held := d.mirror.link(link.ID)
			if held.outgoing = c.outgoing; c.inFlight {
				d.flight = &flight{sets: []routeKey{{link.ID, timerName.Key()}}}
			} else {
				held.routes[timerName.Key()] = heldRoute{undeletable: true}
			}
			if found, _ := d.releases(view); len(found) != 1 || time.Until(found[0].until) != c.want {
				t.Errorf("%s: the releases are %v, want one of %v", name, found, c.want)
			}
		}
	})
}

func TestAQuickSecondLossKeepsTheWaitForTheNamesOfTheFirst(t *testing.T) {
	withSource(t, func(t *testing.T, d *driver, view *fsm.View, link *fsm.Link) {
		d.mirror.link(link.ID)
		for _, name := range []fsm.Name{timerName, {C0: "org", C1: "ns", C2: "other"}} {
			d.noteEnded(link.ID, slices.Values([]fsm.NameKey{name.Key()}))
			wait(time.Second)
		}
		node, _ := view.Node(d.id)
		if d.ownWait(&comparison{view: view, node: node, hasPeers: true}, markedName{key: timerName.Key()}).left <= 0 {
			t.Error("the name does not wait")
		}
	})
}

func TestRoutesBesideADeadPodGoAsAFullStateOnlyIfItHoldsThemAll(t *testing.T) {
	withSource(t, func(t *testing.T, d *driver, view *fsm.View, link *fsm.Link) {
		sibling, _ := view.Node(fsm.NodeID(link.SourceGroup, "x"))
		session, _ := sibling.CommandSession()
		(&lone{t: t, store: d.l.Store}).apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{
			Session: session.Name.Proto(), Reason: slimcppb.LossReason_LOSS_REASON_ENDED,
		}}})
		wait(time.Second)
		var routes []routeKey
		for i := range 5000 {
			long := strings.Repeat("x", 250)
			routes = append(routes, routeKey{link.ID, fsm.Name{C0: long, C1: long, C2: fmt.Sprint(long, i)}.Key()})
		}
		held := d.mirror.link(link.ID)
		held.routes[routes[0].name] = heldRoute{}
		for name, c := range map[string]struct {
			deletes, sets []routeKey
			want          bool
		}{"a few": {nil, routes[1:3], true}, "too many": {nil, routes[1:], false}, "one set again": {routes[:1], routes[:2], false}} {
			if _, got := d.routesAsFullState(c.deletes, c.sets); got != c.want {
				t.Errorf("%s: a full state is sent: %t", name, got)
			}
		}
	})
}

func TestRoutesAreWithdrawnInCommandsOfBoundedSize(t *testing.T) {
	withSource(t, func(t *testing.T, d *driver, view *fsm.View, link *fsm.Link) {
		for i := range push.MaxRoutes + 1 {
			d.mirror.link(link.ID).routes[fsm.Name{C0: "org", C1: "ns", C2: fmt.Sprint(i)}.Key()] = heldRoute{}
		}
		if count := len(d.routesToWithdraw(view, []string{link.ID})); count != push.MaxRoutes {
			t.Errorf("%d routes in one command", count)
		}
	})
}
