package reconciler

import (
	"strconv"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"k8s.io/client-go/util/workqueue"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The link has only one end when the first name is announced, so no node forwards it. The cache
// must not keep that result.
func TestTheForwarderCacheIsResetWhenALinkChanges(t *testing.T) {
	lag(t, func(l *lagging) {
		l.dialled()
		l.change(1, &slimcppb.NameChange{})
		l.catchUp()
		l.claim(2)
		l.catchUp()
		l.setRoutes()
		link, _ := l.pair()
		l.changeSecond(3, false)
		l.catchUp()
		l.expect(1, link.SourceNode, setsRoutes, "the route is set")
	})
}

// Nodes choose which groups announce a name, and in which order.
func TestTheForwarderCacheIsBounded(t *testing.T) {
	view, cache := failingPair(t, "n1").View(), forwarderCache{}
	groups := make([]string, 1000)
	for i := range 3 * maxCachedForwarders / len(groups) {
		groups[0] = strconv.Itoa(i)
		cache.forwarders(view, view.ClassAlone(fsm.Name{}, groups))
		if held := len(cache.byClass) * len(groups); held == 0 || held > maxCachedForwarders+len(groups) {
			t.Fatalf("the cache holds %d group names", held)
		}
	}
}

func TestTheForwarderCacheIsResetWhenNodesOrTreesChange(t *testing.T) {
	for what, changes := range map[string]fsm.Changes{
		"nodes": {Nodes: []string{"a/n1"}}, "trees": {Trees: true}, "all": {All: true},
	} {
		lag(t, func(l *lagging) {
			l.routed()
			l.forwarders.forwarders(l.view(), l.view().ClassAlone(fsm.Name{}, []string{"b"}))
			l.dispatchChanges(changes, l.view())
			if len(l.forwarders.byClass) > 0 {
				t.Errorf("%s: the forwarders are remembered", what)
			}
		})
	}
}

// dueNodeTimers is a queue in which a node's timer is always just about to fire. A key that is queued
// already keeps its earlier time, so its handler can run right after AddAfter.
type dueNodeTimers struct {
	workqueue.TypedDelayingInterface[timer]
	onTimer func(timer)
}

func (q *dueNodeTimers) AddAfter(key timer, delay time.Duration) {
	if key.kind == timerNode && delay == absentCheckDelay {
		q.onTimer(key)
	} else {
		q.TypedDelayingInterface.AddAfter(key, delay)
	}
}

// A gateway whose replica is lost keeps its link only while it lacks no route. The check that an earlier
// name has scheduled may be the only one for a later name, and so must see that name.
func TestALinkLeavesAnAbsentGatewayThatLacksTheNewestRoute(t *testing.T) {
	lag(t, func(l *lagging) {
		fleet := proto.CloneOf(l.store.View().Fleet())
		fleet.Graces = &slimcppb.Graces{FailoverMs: 1, DepartureMs: 1, DetachedMs: 3_600_000}
		l.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: fleet}}})
		l.routed()
		link, gateway := l.pair()
		l.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{
			Session: &slimcppb.SessionName{ReplicaId: "other", BootId: "b", Counter: 1}, Group: link.DestGroup, Node: "n2",
			Details: []*slimcppb.ConnectionDetail{{ExternalEndpoint: new("sibling:1")}},
		}}})
		l.apply(time.Now(), &slimcppb.Command{Term: rerouteTerm, Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{
			Session: gateway, Reason: slimcppb.LossReason_LOSS_REASON_UNREACHABLE,
		}}})
		l.catchUp()
		wait(time.Minute)
		l.catchUp()
		if now, _ := l.store.View().LinkBetween("a", "b"); now.ID != link.ID {
			t.Fatal("the link has moved, although the gateway has all its routes")
		}

		l.timers = &dueNodeTimers{l.timers, l.onTimer}
		l.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: &slimcppb.Announce{
			Session: l.session(link.SourceNode), Sequence: 1, Changes: []*slimcppb.NameChange{{Name: fsm.Name{C0: "x", C1: "y", C2: "z"}.Proto()}},
		}}})
		l.catchUp()
		wait(time.Minute)
		if now, _ := l.store.View().LinkBetween("a", "b"); now.ID == link.ID {
			t.Error("the link stays at a gateway that lacks a route")
		}
	})
}
