package reconciler

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
)

// question is a request to a node that waits for its answer.
type question struct {
	southbound.Call
	answer func(southbound.Answer)
}

// questioned are nodes whose streams go on from a leadership before. They answer when
// the test does.
type questioned struct {
	deaf
	mu    sync.Mutex
	asked []question
}

func (q *questioned) FirstCommand(fsm.SessionName) (southbound.First, bool) {
	return southbound.First{Continued: true}, false
}

func (q *questioned) Call(call southbound.Call, done func(southbound.Answer)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.asked = append(q.asked, question{call, done})
}

// lagging is a leadership whose feed lags behind the log: it learns of changes when the
// test says so.
type lagging struct {
	*lone
	*leadership
	nodes *questioned
	feed  *fsm.Feed
	// hold, if set, may keep a proposal from the log for a while.
	hold func(*slimcppb.Command)
}

func (l *lagging) ProposeAsLeader(ctx context.Context, term uint64, command *slimcppb.Command) (fsm.Result, error) {
	if l.hold != nil {
		l.hold(command)
	}
	return l.lone.ProposeAsLeader(ctx, term, command)
}

// lag begins a leadership over two nodes, a/n1 and b/n1, whose groups have a link that
// is not dialled yet. Nothing has reached its drivers.
func lag(t *testing.T, play func(l *lagging)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &lagging{lone: &lone{t: t, store: failingPair(t, "n1")}, nodes: &questioned{}}
		l.leadership = newLeadership(Options{
			Proposer: l, Nodes: l.nodes, Store: l.store, Logger: hclog.NewNullLogger(),
			MaxRequeues: config.Default().Reconciler.MaxRequeues, BaseRetryDelay: DefaultBaseRetryDelay, ElectionGrace: DefaultElectionGrace, LongList: defaultLongList,
		}, rerouteTerm)
		l.restoreProgress = &restoreProgress{}
		l.feed = l.store.Subscribe()
		defer l.feed.Close()
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { l.outbox.run(ctx) })
		running.Go(func() { runWorker(l.linkQueue, func(id string) { l.reconcile(id, slot.Links) }) })
		running.Go(func() { runWorker(l.routeQueue, func(id string) { l.reconcile(id, slot.Routes) }) })
		running.Go(func() { runWorker(l.timers, l.onTimer) })
		defer func() {
			cancel()
			l.shutDownQueues()
			running.Wait()
			l.stopDrivers()
		}()
		play(l)
	})
}

// changes returns what the leadership has not learnt yet.
func (l *lagging) changes() (fsm.Changes, *fsm.View) {
	l.t.Helper()
	changes, view, err := l.feed.Next(l.t.Context())
	if err != nil {
		l.t.Fatal(err)
	}
	return changes, view
}

// catchUp tells the leadership what has changed.
func (l *lagging) catchUp() {
	l.t.Helper()
	l.dispatchChanges(l.changes())
	rest()
}

// catchUpSlowly is catchUp with workers that look at the nodes while the changes are
// being handed to their drivers.
func (l *lagging) catchUpSlowly() {
	l.t.Helper()
	changes, view := l.changes()
	marked := l.markChangesDirty(changes, view, l.forwarders)
	for id := range marked {
		l.enqueue(id)
	}
	synctest.Wait()
	l.currentView.Store(view)
	for id := range marked {
		l.enqueue(id)
	}
	l.notifyComponents(changes, view)
	rest()
}

// rest lets proposals reach the log and workers look at nodes.
func rest() {
	wait(5 * outboxWindow)
	synctest.Wait()
}

// asked returns what a node was asked and has not answered, of a kind, and forgets it.
func (l *lagging) asked(nodeID string, kind func(southbound.Call) bool) []question {
	l.nodes.mu.Lock()
	defer l.nodes.mu.Unlock()
	var found, left []question
	for _, asked := range l.nodes.asked {
		if asked.NodeID == nodeID && kind(asked.Call) {
			found = append(found, asked)
		} else {
			left = append(left, asked)
		}
	}
	l.nodes.asked = left
	return found
}

func dials(call southbound.Call) bool { return len(call.Command.GetConnectionsToCreate()) > 0 }

func setsRoutes(call southbound.Call) bool {
	var command controllerpb.ConfigurationCommand
	return proto.Unmarshal(call.Encoded, &command) == nil && len(command.GetRoutesToSet()) > 0
}

func listsNames(call southbound.Call) bool { return call.ListRoutes }

func lists(call southbound.Call) bool { return call.ListRoutes || call.ListConnections }

// showLists has nodes answer that they hold no connection. The names are those that
// their applications serve.
func (l *lagging) showLists(nodeID string, names ...fsm.Name) {
	l.t.Helper()
	var entries []*controllerpb.RouteEntry
	for _, name := range names {
		entries = append(entries, &controllerpb.RouteEntry{Name: name.Wire(), Connections: []*controllerpb.ConnectionEntry{
			{ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_LOCAL},
		}})
	}
	asked := l.asked(nodeID, lists)
	if len(asked) == 0 {
		l.t.Fatalf("node %s was not asked for its lists", nodeID)
	}
	for _, list := range asked {
		list.answer(southbound.Answer{Routes: entries})
	}
	rest()
}

// pair returns the link between the groups and the session of the node at its other end.
func (l *lagging) pair() (link *fsm.Link, other *slimcppb.SessionName) {
	l.t.Helper()
	link, ok := l.store.View().LinkBetween("a", "b")
	if !ok {
		l.t.Fatal("there is no link")
	}
	return link, l.session(link.DestGroup + "/n1")
}

func (l *lagging) session(nodeID string) *slimcppb.SessionName {
	l.t.Helper()
	node, _ := l.store.View().Node(nodeID)
	session, ok := node.CommandSession()
	if !ok {
		l.t.Fatalf("node %s has no session", nodeID)
	}
	return session.Name.Proto()
}

// dialled brings the leadership to where the source of the link has dialled it.
func (l *lagging) dialled() {
	l.t.Helper()
	l.catchUp()
	l.showLists("a/n1")
	l.showLists("b/n1")
	link, _ := l.pair()
	asked := l.asked(link.SourceNode, dials)
	if len(asked) != 1 {
		l.t.Fatalf("%s dials %d times", link.SourceNode, len(asked))
	}
	asked[0].answer(southbound.Answer{Ack: &controllerpb.ConfigurationCommandAck{
		ConnectionsStatus: []*controllerpb.ConnectionAck{{LinkId: link.ID, Success: true}},
	}})
	rest()
}

// claim has the node at the other end of the link claim it.
func (l *lagging) claim(sequence uint64) {
	l.t.Helper()
	link, other := l.pair()
	l.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_ClaimLink{ClaimLink: &slimcppb.ClaimLink{
		Session: other, Sequence: sequence, LinkId: link.ID, MessageId: "m",
	}}})
	if link, _ := l.pair(); link.Status != fsm.LinkApplied {
		l.t.Fatalf("the link is %s", link.Status)
	}
}

// change has the same node announce or withdraw timerName.
func (l *lagging) change(sequence uint64, change *slimcppb.NameChange) {
	l.t.Helper()
	_, other := l.pair()
	change.Name = timerName.Proto()
	l.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: &slimcppb.Announce{
		Session: other, Sequence: sequence, Changes: []*slimcppb.NameChange{change},
	}}})
}

// expect checks how often a node was told something.
func (l *lagging) expect(count int, nodeID string, kind func(southbound.Call) bool, what string) {
	l.t.Helper()
	if got := len(l.asked(nodeID, kind)); got != count {
		l.t.Errorf("%s: %d times, want %d", what, got, count)
	}
}

// A link is dialled once, however late the leader learns that its own record of the
// dial is in the log.
func TestALinkIsDialledOnceWhileTheLeaderLags(t *testing.T) {
	lag(t, func(l *lagging) {
		l.dialled()
		link, _ := l.pair()
		if link.Status != fsm.LinkConnecting {
			t.Fatalf("the link is %s", link.Status)
		}
		l.expect(0, link.SourceNode, dials, "the link is dialled again by an older view")
		l.catchUp()
		l.expect(0, link.SourceNode, dials, "the link is dialled again by the view that has the dial")
	})
}

// No change is lost if a worker looks at a node while the change is being handed over.
func TestNoChangeIsLostWhileTheLeaderLags(t *testing.T) {
	t.Run("a name", func(t *testing.T) {
		lag(t, func(l *lagging) {
			l.dialled()
			l.claim(1)
			l.catchUp()
			l.change(2, &slimcppb.NameChange{})
			l.catchUpSlowly()
			link, _ := l.pair()
			l.expect(1, link.SourceNode, setsRoutes, "the route to the name is set")
		})
	})
	t.Run("a link", func(t *testing.T) {
		lag(t, func(l *lagging) {
			l.dialled()
			l.change(1, &slimcppb.NameChange{})
			l.catchUp()
			l.claim(2)
			l.catchUpSlowly()
			link, _ := l.pair()
			l.expect(1, link.SourceNode, setsRoutes, "the route over the link is set")
		})
	})
	t.Run("a node", func(t *testing.T) {
		lag(t, func(l *lagging) {
			l.catchUp()
			l.register(time.Now(), "b", "n2")
			l.catchUpSlowly()
			l.expect(1, "b/n2", listsNames, "the lists of the new node are read")
		})
	})
	t.Run("a session that a dial waits for", func(t *testing.T) {
		lag(t, func(l *lagging) {
			link, other := l.pair()
			l.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{Session: other}}})
			l.catchUp()
			l.showLists(link.SourceNode)
			l.expect(0, link.SourceNode, dials, "a group without a session is dialled")

			other.Counter++
			l.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{
				Session: other, Group: link.DestGroup, Node: "n1",
				Details: []*slimcppb.ConnectionDetail{{ExternalEndpoint: new(link.DestGroup + "n1:1")}},
			}}})
			l.catchUpSlowly()
			l.expect(1, link.SourceNode, dials, "the node that has returned is dialled")
		})
	})
}

// A feed that fell behind says only that anything may have changed.
func TestTheLeaderFollowsAFeedThatFellBehind(t *testing.T) {
	lag(t, func(l *lagging) {
		l.dialled()
		l.claim(1)
		l.register(time.Now(), "b", "left")
		l.catchUp()
		link, _ := l.pair()
		left := l.session("b/left")
		l.change(2, &slimcppb.NameChange{})
		for _, payload := range []*slimcppb.Command{
			{Payload: &slimcppb.Command_DeregisterNode{DeregisterNode: &slimcppb.DeregisterNode{Session: left}}},
			{Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{Session: left}}},
			{Payload: &slimcppb.Command_NodeLeft{NodeLeft: &slimcppb.NodeLeft{NodeId: "b/left"}}},
		} {
			payload.Term = rerouteTerm
			l.apply(time.Now(), payload)
		}
		if _, known := l.store.View().Node("b/left"); known {
			t.Fatal("the state has the node that left")
		}
		_, view := l.changes()
		l.dispatchChanges(fsm.Changes{All: true}, view)
		rest()
		l.expect(1, link.SourceNode, setsRoutes, "the route to a new name is set")
		if got := l.driverCount(); got != 2 {
			t.Errorf("%d nodes are driven, of which one has left", got)
		}
	})
}

// After a restore no route is deleted before the view has all names that the nodes'
// lists told, also if they are too many for one entry of the log.
func TestDeletionsWaitForTheWholeOfALongList(t *testing.T) {
	lag(t, func(l *lagging) {
		taken := make(chan struct{})
		l.hold = func(command *slimcppb.Command) {
			if present := command.GetObserved().GetAudit().GetPresent(); len(present) > 0 && len(present) < maxAuditNames {
				<-taken
			}
		}
		l.restoreFreeze.Begin(time.Millisecond)
		l.catchUp()
		var names []fsm.Name
		for i := range maxAuditNames + 10 {
			names = append(names, fsm.Name{C0: "org", C1: "ns", C2: fmt.Sprint(i), ID: fsm.NoInstance})
		}
		link, _ := l.pair()
		l.showLists(link.SourceNode)
		l.showLists(link.DestGroup+"/n1", names...)
		l.catchUp() // with the first part of the list
		close(taken)
		rest()
		if l.deletionsWait(l.view()).Left == 0 {
			t.Error("routes are deleted by a view that lacks names of a list")
		}
		l.catchUp()
		if wait := l.deletionsWait(l.view()).Left; wait > 0 {
			t.Errorf("deletions wait for %v when every list is in the view", wait)
		}
	})
}

// A withdrawal that no list has settled is put into the log once, however late the
// leader learns that it is there.
func TestUnverifiedWithdrawalIsSettledOnceWhileTheLeaderLags(t *testing.T) {
	lag(t, func(l *lagging) {
		settled := 0
		l.hold = func(command *slimcppb.Command) {
			if len(command.GetObserved().GetAudit().GetAbsent()) > 0 {
				settled++
			}
		}
		l.catchUp()
		l.change(1, &slimcppb.NameChange{Replay: true})
		l.change(2, &slimcppb.NameChange{Withdraw: true})
		l.catchUp()
		wait(unverifiedTimeout + 2*unverifiedCheckInterval)
		synctest.Wait()
		if settled != 1 {
			t.Errorf("%d proposals of one withdrawal", settled)
		}
	})
}
