package reconciler

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

// sweepSource sweeps the source of the link, which lists the connections that its mirror has.
// It reports whether the routes were to be compared.
func (l *lagging) sweepSource() (compared bool) {
	link, _ := l.pair()
	d, _ := l.driver(link.SourceNode)
	d.wantConnections() // takes the slot, so that the sweep's mark stays to be seen
	rest()
	d.swept()
	d.mu.Lock()
	compared, d.sweeps, d.listsWanted, d.connectionsWanted = d.batch.waiting(), 0, false, false
	var connections []*controllerpb.ConnectionEntry
	for id := range d.mirror.links {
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
	d.connectionsWanted = true
	d.l.links.Add(d.id)
}

// missMarks hands over changes as a leader with a bug would: no driver is marked.
func (l *lagging) missMarks(changes fsm.Changes, view *fsm.View) {
	l.leadership.mu.Lock()
	drivers := l.drivers
	l.drivers = map[string]*driver{}
	l.leadership.mu.Unlock()
	l.take(changes, view)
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
		d.call(southbound.Call{}, func(southbound.Answer) { d.release() })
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
