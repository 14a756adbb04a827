package reconciler

import (
	"errors"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/dialfailure"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/batch"
	"github.com/slim-cp/slim-cp/reconciler/internal/linkstate"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
)

// ErrSessionOver ends what was asked of a driver whose session is over.
var ErrSessionOver = errors.New("the node's session is over")

// viewDelay is the wait for a view that the feed is about to deliver.
const viewDelay = 2 * time.Millisecond

// driver brings one node, in one session, to the state that the view wants (protocol C1). It decides whose turn
// it is. The part that has the turn returns what follows, and the slot carries that out.
//
// The parts share the target. None of them knows the driver.
type driver struct {
	*target
	lists  listDriver
	routes routeDriver
	links  linkDriver

	// slice is the node's slice of the sweep, and sweeps counts its turns. The target's lock guards sweeps.
	slice, sweeps int
}

// newDriver returns a driver whose first lists have yet to be planned.
func newDriver(l *leadership, node *fsm.Node, session fsm.Session, view *fsm.View) *driver {
	l.deletions.Unread.Add(1)
	d := &driver{target: &target{
		l:          l,
		id:         node.ID,
		group:      node.Group,
		session:    session,
		logger:     l.Logger.With("node", node.ID),
		created:    time.Now(),
		minIndex:   view.Index(),
		mirror:     mirror.New(),
		linkStates: linkstate.Table{},
	}}
	d.routes = routeDriver{
		target: d.target, batch: batch.New(), ackedAtStart: node.Acked,
		failures: map[mirror.Key]fsm.RouteFailure{}, lingering: map[fsm.NameKey]lingeringRoute{},
	}
	d.lists = listDriver{target: d.target, batch: d.routes.batch}
	d.links = linkDriver{target: d.target, routes: &d.routes}
	d.slot = d.newSlot(node.Silent)
	d.slice, d.sweeps = sweepPlace(node.ID)
	return d
}

func (d *driver) newSlot(silent bool) *slot.Slot {
	return slot.New(slot.Options{
		NodeID: d.id, Session: d.session.Name, Lock: &d.mu, Logger: d.logger,
		Reads: &d.reads, Judge: d.l.silence, Silent: silent, Strict: d.l.Strict,
		MaxAttempts: d.l.MaxRequeues, BaseDelay: d.l.BaseRetryDelay,

		Call: d.send,
		Propose: func(command *slimcppb.Command, done func(fsm.Result, error)) {
			d.l.outbox.send(outgoing{command: command, done: done})
		},
		Queue:             d.queue,
		CheckSilenceAfter: func(delay time.Duration) { d.after(timerSilence, delay) },

		Probe:         d.lists.probe,
		LeaveLimiter:  d.lists.leaveLimiter,
		LeaveRoom:     d.yieldRoom,
		MayStillDial:  d.links.mayStillDial,
		SilenceReport: d.links.silenceReport,

		OnAnswer: func(err error) {
			d.l.counters.answered(err)
			d.l.queries.OnAnswer(d.id)
		},
		OnOutcome: d.recorded,
		OnGiveUp:  func() { d.l.counters.abandoned.Add(1) },
	})
}

func (d *driver) start() {
	d.l.enqueue(d.id)
	d.after(timerDoubts, doubtInterval) // The state may have some.
	d.after(timerReads, 0)              // The plan of the first lists may have some.
}

// stop ends the driver. Answers that come later are ignored.
func (d *driver) stop(why error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.slot.Stop(why)
	d.lists.stop(why)
	d.l.lists.Leave(d.unscheduled())
	d.l.lists.Leave(d.requested())
	d.stopped = why
}

// mark makes the driver compare a name, in a view of that index or a later one. It returns false if the
// driver need not be woken for that, since it is queued for its next beat.
func (d *driver) mark(name fsm.NameKey, index uint64) (wake bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.routes.batch.Mark(name)
	d.minIndex = max(d.minIndex, index)
	d.sweeping = false
	return !d.routes.churn.awaitsBeat
}

// markAll makes the driver compare every name, in a view of that index or a later one.
func (d *driver) markAll(index uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.routes.batch.MarkAllAsUnchanged() // Most changes of links and paths move no route of a given node.
	d.minIndex = max(d.minIndex, index)
	d.sweeping = false
}

// checkSilence runs when the node has left a request unanswered for long.
func (d *driver) checkSilence() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.slot.CheckSilence()
}

// reconcile does the next thing for the node, if the slot is free. It never blocks.
func (d *driver) reconcile(what slot.Work) {
	view := d.l.view()
	d.mu.Lock()
	defer d.mu.Unlock()
	if what == slot.Routes {
		d.routes.churn.awaitsBeat = false
	}
	switch {
	case d.stopped != nil:
		return
	case view.Index() < d.minIndex:
		d.queue(what, viewDelay)
		return
	case d.slot.Taken():
		d.slot.Postpone(what)
		d.lists.yieldTurn()
		d.yieldUnusedRoom(what)
		return
	}
	// A driver is stopped before a view is in place in which its session is not the command session of a
	// present node.
	node, ok := view.Node(d.id)
	if !ok {
		return
	}
	if d.stage == stageWaiting {
		d.slot.Follow(d.begin())
	}
	if d.stage == stageWaiting {
		return // Southbound tells when the stream is ready.
	}
	d.lists.noteRead()
	if d.slot.Taken() {
		d.slot.Postpone(what)
	} else {
		d.slot.Follow(d.next(view, node, what))
	}
	d.lists.yieldTurn()
	d.yieldUnusedRoom(what)
}

// next says what the free slot is used for in a look at some work.
func (d *driver) next(view *fsm.View, node *fsm.Node, what slot.Work) slot.Next {
	if first, found := d.goesFirst(view); found {
		return first.Then(what)
	}
	if what == slot.Links {
		return d.reconcileLinks(view)
	}
	return d.reconcileRoutes(view, node)
}

// goesFirst returns what comes before links and routes, if anything does. Its cases are in the order of their
// urgency. The work that has had to give way follows them.
func (d *driver) goesFirst(view *fsm.View) (slot.Next, bool) {
	switch pause := d.slot.Pause(); {
	case d.lists.mayServe(view):
		return d.lists.serve(), true
	case pause > 0:
		return slot.Later(slot.Nothing, pause), true
	case d.lists.takeTurn(view):
		return d.lists.askLists(), true
	}
	return slot.Idle(), d.reads.BlocksCommands() // The turn of the lists wakes the driver.
}

// reconcileLinks passes over the node's links, unless that has to wait.
func (d *driver) reconcileLinks(view *fsm.View) slot.Next {
	if wait := d.links.pace.wait(slot.Links); wait > 0 {
		d.queue(slot.Links, wait)
		return d.links.dialDuringPause(view)
	}
	return d.links.reconcile(view)
}

// reconcileRoutes sends the next difference between the routes that the node holds and those that it should.
func (d *driver) reconcileRoutes(view *fsm.View, node *fsm.Node) slot.Next {
	if wait := d.passWait(view); wait > 0 {
		return slot.Later(slot.Routes, wait)
	}
	d.releasing().ResumeLinks(view)
	if d.routes.staleMirror(view) {
		return d.routes.listFirst(resync.LinkRedialled)
	}
	if !d.routes.batch.IsOpen() && !d.routes.batch.Waiting() {
		return slot.Idle()
	}
	forwarding := view.ForwardingLinks(d.id)
	d.routes.openBatch(view, node, forwarding)
	next := d.routes.nextStep(view, node, forwarding)
	d.routes.applyEffects(view, next.routeEffects)
	if len(next.sets) > 0 && d.links.hasSuperfluous(view) {
		// The routes over those connections go only with them, and no name may have two (E15).
		return d.links.reconcile(view).Then(slot.Routes)
	}
	return d.routes.takeStep(view, node, forwarding, next)
}

// passWait returns the time until a new batch of routes may be opened. A hub's own pause gathers names too.
func (d *driver) passWait(view *fsm.View) time.Duration {
	if d.routes.batch.IsOpen() || !d.routes.batch.Waiting() {
		return 0
	}
	if names, _ := d.routes.batch.Marked(); names > 0 && d.links.pace.links < pacedLinks {
		return d.routes.churn.passWait(time.Now(), names, view.NodeCount())
	}
	return d.links.pace.wait(slot.Routes)
}

// begin takes over the first command, which is in flight (protocol C3). The driver stays in stageWaiting while
// the stream cannot be called. Only the stream tells whether its first command was answered. Whether the log
// has the session as resumed says nothing about that.
func (d *driver) begin() slot.Next {
	first, inFlight := d.l.Nodes.FirstCommand(d.session.Name)
	d.lists.planAfter(first)
	if !inFlight {
		if first.Continued {
			d.stage = stageContinued
		}
		return slot.Idle()
	}
	d.stage = stageBegun
	d.readAfter(resync.SoonAfterRegistration, soonAfter)
	d.readAfter(resync.LaterAfterRegistration, laterAfter)
	return slot.Adopt(first, d.changingMirror(func(answers []southbound.Answer) slot.Next {
		return d.firstAnswered(first, answers[0].Ack).Then(slot.Links | slot.Routes)
	}))
}

// firstAnswered takes the answer to the first command. Whatever it was, the lists are read next (protocol C3).
func (d *driver) firstAnswered(first southbound.First, ack *controllerpb.ConfigurationCommandAck) slot.Next {
	if first.Command == nil {
		return slot.Done(slot.Nothing) // What a new driver wants is still wanted.
	}
	if d.lists.inheritsDials(first.Links) {
		return slot.Done(slot.Nothing) // An earlier leader has taken the answer.
	}
	d.lists.startAfresh()
	return d.links.report(d.links.dialled(first.Links, connectionAcks(ack), dialfailure.NoAnswer), nil)
}
