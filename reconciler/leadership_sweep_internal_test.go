package reconciler

import (
	"cmp"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
)

// sweepSource sweeps the source of the link, which lists the connections that its mirror has.
// It reports whether the routes were to be compared.
func (l *lagging) sweepSource() (compared bool) {
	link, _ := l.pair()
	d, _ := l.driver(link.SourceNode)
	d.wantConnections() // takes the slot, so that the sweep's mark stays to be seen
	rest()
	d.onSweep()
	d.mu.Lock()
	compared, d.sweepCount, d.readSchedule = d.routes.batch.HasPendingWork(), 0, resync.Schedule{}
	var connections []*controllerpb.ConnectionEntry
	for id := range d.mirror.Links() {
		connections = append(connections, &controllerpb.ConnectionEntry{
			LinkId: &id, ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE,
			Direction: controllerpb.ConnectionDirection_CONNECTION_DIRECTION_OUTGOING,
		})
	}
	d.mu.Unlock()
	for _, list := range l.asked(link.SourceNode, lists) {
		list.answer(southbound.Answer{Connections: connections})
	}
	rest()
	return compared
}

func (d *driver) wantConnections() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.requestRead(resync.Sweep)
}

// missMarks hands over changes as a leader with a bug would: no driver is marked.
func (l *lagging) missMarks(changes fsm.Changes, view *fsm.View) {
	l.leadership.mu.Lock()
	drivers := l.drivers
	l.drivers = map[string]*driver{}
	l.leadership.mu.Unlock()
	l.dispatchChanges(changes, view)
	rest()
	l.leadership.mu.Lock()
	l.drivers = drivers
	l.leadership.mu.Unlock()
}

func TestASweepComparesRoutesOnlyAfterAChange(t *testing.T) {
	name := func(l *lagging, sequence uint64) { l.change(sequence, &slimcppb.NameChange{}) }
	for missed, steps := range map[string][]func(*lagging, uint64){
		"a name": {(*lagging).claim, name},
		"a link": {name, (*lagging).claim},
	} {
		t.Run(missed, func(t *testing.T) {
			lag(t, func(l *lagging) {
				l.dialled()
				steps[0](l, 1)
				l.catchUp()
				l.sweepSource()
				if l.sweepSource() {
					t.Error("a sweep compares the routes though nothing has changed")
				}
				steps[1](l, 2)
				l.missMarks(l.changes())
				link, _ := l.pair()
				l.expect(0, link.SourceNode, setsRoutes, "the route is set without a mark")
				l.sweepSource()
				l.expect(1, link.SourceNode, setsRoutes, "the sweep sets the route")
			})
		})
	}
}

func TestASweepComparesRoutesAfterACommandOrNewTrees(t *testing.T) {
	lag(t, func(l *lagging) {
		l.dialled()
		l.claim(1)
		l.catchUp()
		link, _ := l.pair()
		d, _ := l.driver(link.SourceNode)
		l.sweepSource()
		d.mu.Lock()
		d.slot.Execute(d.sendRequest(slot.Request{Calls: []slot.Call{{}}, Then: func() slot.Next { return slot.Done(slot.Nothing) }}))
		d.mu.Unlock()
		l.asked(d.id, func(southbound.Call) bool { return true })[0].answer(southbound.Answer{})
		if !l.sweepSource() {
			t.Error("no comparison after a command")
		}
		l.register(time.Now(), "c", "n1") // any later index
		_, view := l.changes()
		l.missMarks(fsm.Changes{Trees: true}, view)
		if !l.sweepSource() {
			t.Error("no comparison after the trees have changed")
		}
	})
}

// setRoutes has the source acknowledge the routes that it was told to set.
func (l *lagging) setRoutes() {
	l.t.Helper()
	link, _ := l.pair()
	asked := l.asked(link.SourceNode, setsRoutes)
	if len(asked) != 1 {
		l.t.Fatalf("the source was sent routes %d times", len(asked))
	}
	asked[0].answer(southbound.Answer{AllRoutesDone: true})
	rest()
	l.catchUp()
}

// routed brings the source to where it holds the route of timerName, and sweeps have seen that.
func (l *lagging) routed() (source *driver) {
	l.t.Helper()
	l.dialled()
	l.claim(1)
	l.change(2, &slimcppb.NameChange{})
	l.catchUp()
	l.setRoutes()
	l.sweepSource()
	link, _ := l.pair()
	source, _ = l.driver(link.SourceNode)
	if !source.isSettledBySums() {
		l.t.Fatal("the sums differ")
	}
	return source
}

func (d *driver) isSettledBySums() bool {
	view := d.l.view()
	node, _ := view.Node(d.id)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.l.classChecksums(view) // the first caller gets none
	settled, unconfirmed := d.routes.routesMatchByChecksum(view, node, view.ForwardingLinks(d.id))
	return settled && !unconfirmed
}

func TestSumsTellWhetherANodeHasItsRoutes(t *testing.T) {
	own, other := timerName.Key(), fsm.Name{C0: "other"}.Key()
	for what, test := range map[string]struct {
		routes  map[string][]fsm.NameKey // by link id; "" is the link of the pair
		settled bool
	}{
		"the route":          {map[string][]fsm.NameKey{"": {own}}, true},
		"and an unused link": {map[string][]fsm.NameKey{"": {own}, "other": {}}, true},
		"no link":            {nil, false},
		"no route":           {map[string][]fsm.NameKey{"": {}}, false},
		"another name":       {map[string][]fsm.NameKey{"": {other}}, false},
		"one more":           {map[string][]fsm.NameKey{"": {own, other}}, false},
		"over another link":  {map[string][]fsm.NameKey{"": {}, "other": {own}}, false},
		"over a second link": {map[string][]fsm.NameKey{"": {own}, "other": {own}}, false},
	} {
		lag(t, func(l *lagging) {
			d := l.routed()
			link, _ := l.pair()
			d.mu.Lock()
			d.mirror, d.routeChecksumByLink = mirror.New(), nil
			for id, names := range test.routes {
				held := d.mirror.GetOrAddLink(cmp.Or(id, link.ID))
				for _, name := range names {
					held.Routes[name] = mirror.Route{}
				}
			}
			d.mu.Unlock()
			if got := d.isSettledBySums(); got != test.settled {
				t.Errorf("%s: settled is %v", what, got)
			}
		})
	}
}

func TestInstalledRoutesAreSummedOnceUntilTheNextRequest(t *testing.T) {
	lag(t, func(l *lagging) {
		d := l.routed()
		link, _ := l.pair()
		d.mu.Lock()
		d.mirror.GetOrAddLink(link.ID).RemoveRoute(timerName.Key()) // Only a second look at the mirror could notice this.
		d.mu.Unlock()
		if !d.isSettledBySums() {
			t.Error("the routes were summed again, though the node was asked nothing")
		}
		d.wantConnections()
		rest()
		if d.isSettledBySums() {
			t.Error("the sum has outlasted a request")
		}
	})
}

// The sums of an earlier sweep must not hide what has changed since.
func TestASweepRepairsAMissedChangeAtANodeWithRoutes(t *testing.T) {
	t.Run("a new name", func(t *testing.T) {
		lag(t, func(l *lagging) {
			d := l.routed()
			l.changeSecond(3, false)
			l.missMarks(l.changes())
			l.classChecksums(l.view()) // another gateway was swept first
			l.sweepSource()
			l.expect(1, d.id, setsRoutes, "the sweep sets the route")
		})
	})
	t.Run("a name that came back", func(t *testing.T) {
		lag(t, func(l *lagging) {
			d := l.routed()
			l.change(3, &slimcppb.NameChange{Withdraw: true})
			l.change(4, &slimcppb.NameChange{})
			l.missMarks(l.changes())
			l.classChecksums(l.view())
			l.sweepSource()
			view := l.store.View()
			node, _ := view.Node(d.id)
			if record, _ := view.NameRecord(timerName); node.Acked < record.Revision {
				t.Errorf("the node has confirmed %d, the name is of %d", node.Acked, record.Revision)
			}
		})
	})
}

func TestSumsAreNotMadeWhileNamesChange(t *testing.T) {
	lag(t, func(l *lagging) {
		l.routed()
		old := l.view()
		l.announce(time.Now(), l.register(time.Now(), "d", "n1"))
		l.missMarks(l.changes())
		if _, ok := l.classChecksums(l.view()); ok {
			t.Error("the first caller after a change gets sums")
		}
		classes, ok := l.classChecksums(l.view())
		if !ok || len(classes) != 1 || classes[0].newestRecord.Revision <= old.Index() {
			t.Errorf("the second caller gets %v, %v", classes, ok)
		}
		if _, ok := l.classChecksums(old); ok {
			t.Error("a driver with an older view gets the sums of the new one")
		}
	})
}

// changeSecond is change for another name.
func (l *lagging) changeSecond(sequence uint64, withdraw bool) {
	_, other := l.pair()
	l.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: &slimcppb.Announce{
		Session: other, Sequence: sequence, Changes: []*slimcppb.NameChange{{Name: fsm.Name{C0: "a", C1: "b", C2: "c"}.Proto(), Withdraw: withdraw}},
	}}})
}

func TestSumsGoByTheNewestNameOfAClass(t *testing.T) {
	lag(t, func(l *lagging) {
		d := l.routed()
		l.changeSecond(3, false)
		l.catchUp()
		l.setRoutes()
		l.change(4, &slimcppb.NameChange{Withdraw: true})
		l.change(5, &slimcppb.NameChange{})
		l.missMarks(l.changes())
		if d.isSettledBySums() {
			t.Error("settled, though the newer name is not confirmed")
		}
	})
}

func TestSumsDoNotSettleAnUnconfirmedRevision(t *testing.T) {
	lag(t, func(l *lagging) {
		d := l.routed()
		view := l.view()
		stored, _ := view.Node(d.id)
		link, _ := l.pair()
		record, _ := view.NameRecord(timerName)
		node := *stored
		node.Acked = view.RouteRevision(link, d.id, record) - 1
		d.mu.Lock()
		defer d.mu.Unlock()
		if _, unconfirmed := d.routes.routesMatchByChecksum(view, &node, view.ForwardingLinks(d.id)); !unconfirmed {
			t.Error("settled one revision early")
		}
	})
}

func TestASweepConfirmsAMissedWithdrawal(t *testing.T) {
	lag(t, func(l *lagging) {
		d := l.routed()
		l.changeSecond(3, false)
		l.changeSecond(4, true)
		want := l.store.View().Index()
		l.missMarks(l.changes())
		l.classChecksums(l.view())
		l.sweepSource()
		if node, _ := l.store.View().Node(d.id); node.Acked < want {
			t.Errorf("confirmed %d, the tombstone is of %d", node.Acked, want)
		}
	})
}

func TestSumsCountEveryClassOfALink(t *testing.T) {
	lag(t, func(l *lagging) {
		d := l.routed()
		classes, _ := l.classChecksums(l.view())
		l.nameChecksums.classes = append([]classChecksum{{newestRecord: classes[0].newestRecord, checksum: 1}}, classes...) // a class that the node lacks
		if d.isSettledBySums() {
			t.Error("settled, though a class is missing")
		}
	})
}

func TestASweepUsesSums(t *testing.T) {
	lag(t, func(l *lagging) {
		l.routed()
		l.changeSecond(3, false)
		l.catchUp()
		l.setRoutes()
		l.classChecksums(l.view())
		l.sweepSource()
		if l.nameChecksums.classes == nil {
			t.Error("the sweep has compared name by name")
		}
	})
}

func TestSweepsReadANodeFromTheSecondPeriodOn(t *testing.T) {
	lag(t, func(l *lagging) {
		l.routed()
		link, _ := l.pair()
		l.ReconcilePeriod = 5 * time.Second
		go l.sweep(l.t.Context())
		wait(l.ReconcilePeriod - time.Second)
		l.expect(0, link.SourceNode, lists, "the node is read in the first period")
		wait(l.ReconcilePeriod + time.Second)
		if len(l.asked(link.SourceNode, lists)) == 0 {
			t.Error("the node is not read in the second period")
		}
	})
}
