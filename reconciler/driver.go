package reconciler

import (
	"cmp"
	"errors"
	"hash/fnv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/linkstate"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/southbound"
)

// ErrSessionOver ends what was asked of a driver whose session is over.
var ErrSessionOver = errors.New("the node's session is over")

// viewDelay is the wait for a view that the feed is about to deliver.
const viewDelay = 2 * time.Millisecond

// driver brings one node, in one session, to the state that the view wants
// (protocol C1). It has one slot: while a request is in flight, reconcile only marks work as pending.
type driver struct {
	l       *leadership
	id      string
	group   string
	session fsm.Session
	logger  hclog.Logger
	created time.Time
	slice   int // of the sweep

	// mu guards the following fields. The leadership's lock is never taken
	// while it is held.
	mu      sync.Mutex
	stopped error
	// minIndex is the lowest index of a view that this driver may compare with:
	// one that has the effect of its own proposals, and the changes that it was
	// marked for. A mark that is used up with an older view is lost.
	minIndex uint64
	stage    stage
	flight   *flight
	mirror   *mirror.Mirror

	reads resync.Schedule // planFirstLists begins it, and sets at most one of the next two fields.
	// inherited is what earlier leaders knew, until the mirror is made of it or of a list.
	inherited *fsm.View
	// replayed: the node's own announcements stand in for its route list, until one is read.
	replayed bool
	sweeps   int
	// sweeping: the node was at rest at the last sweep and no event has concerned it since, so
	// what is repaired now the sweep has found.
	sweeping    bool
	linksNoted  bool // looked at while the slot was taken
	routesNoted bool

	auditing int  // parts of an audit that are on their way to the log
	learned  bool // The state has what the node's lists say. RestoreHold.Unread counts the drivers without that.

	doubts   map[fsm.Name]doubt // when they were last looked through
	settling int                // proposals under way that let withdrawals stand

	// comparedAt is the index of the view in which all routes were found right; 0 if they were
	// not, or the node was sent a command since.
	comparedAt uint64

	// peersAnswered is an index at which the node had no dead peer; 0 if none is known.
	peersAnswered uint64

	batch      batch
	failures   map[mirror.Key]fsm.RouteFailure
	linkStates linkstate.Table
	endedAt    time.Time // when a connection last ended
	// attempts and routeAttempts count failures in a row, for the back-off.
	attempts       int
	pausedUntil    time.Time // nothing but operators' requests before
	pace           pace
	churn          churn
	redialBy       time.Time // A redial leaves the slot to routes until then; zero if none waits.
	routeAttempts  int
	silent         bool
	report         silenceReport
	orphanSearchAt time.Time // The sources of orphan connections were last read then, or will be.
	requests       []*listRequest
}

// flight is what occupies a driver's slot: a request to the node, or a proposal
// about its answer.
type flight struct {
	since time.Time
	// request is the operator's that is out, if one is.
	request *listRequest
	phase   flightPhase
	// overdue: the node did not answer in time, and the slot is not free.
	overdue bool
	// unbounded is the id of the link that the request dials without a bound, if it does.
	unbounded string
	// sets are the routes that the request sets. The mirror has them only after the answer.
	sets []mirror.Key
	// withdrawn are those of them whose name the node has withdrawn meanwhile (protocol N6).
	withdrawn []mirror.Key
}

func newDriver(l *leadership, node *fsm.Node, session fsm.Session, view *fsm.View) *driver {
	l.deletions.Unread.Add(1)
	d := &driver{
		l:          l,
		id:         node.ID,
		group:      node.Group,
		session:    session,
		logger:     l.Logger.With("node", node.ID),
		created:    time.Now(),
		minIndex:   view.Index(),
		mirror:     mirror.New(),
		silent:     node.Silent,
		batch:      newBatch(),
		failures:   map[mirror.Key]fsm.RouteFailure{},
		linkStates: linkstate.Table{},
	}
	d.slice, d.sweeps = sweepPlace(node.ID)
	d.planFirstLists(view, node)
	return d
}

// spread returns a number below n that is the same for the same id.
func spread(id string, n int) int {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(id)) // never fails
	return int(hash.Sum32() % uint32(n))
}

// hasDoubts reports whether a withdrawal waits for the node's answer about its name.
func (d *driver) hasDoubts(view *fsm.View) bool {
	for name := range view.NamesOf(d.id) {
		if doubted(view, d.id, name) {
			return true
		}
	}
	return false
}

func (d *driver) start() {
	d.l.enqueue(d.id)
	d.after(timerDoubts, doubtInterval) // the state may have some
	d.after(timerReads, 0)              // planFirstLists may have planned some.
}

// after sets one of the driver's timers.
func (d *driver) after(kind timerKind, delay time.Duration) {
	d.l.timers.AddAfter(timerKey(kind, d.id), delay)
}

// stop ends the driver: answers that come later are ignored.
func (d *driver) stop(why error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopped == nil && !d.learned {
		d.l.deletions.Unread.Add(-1)
	}
	d.stopped = why
	d.l.lists.Leave(d.reader())
	d.l.silence.forget(d.id)
	if d.flight != nil && d.flight.request != nil {
		d.flight.request.finish(why)
	}
	for _, request := range d.requests {
		request.finish(why)
	}
	d.requests = nil
}

// mark makes the driver compare a name, in a view of that index or a later one. It returns false if the
// driver need not be woken for that, since it is queued for its next beat.
func (d *driver) mark(name fsm.NameKey, index uint64) (wake bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.batch.mark(name)
	d.minIndex, d.sweeping = max(d.minIndex, index), false
	return !d.churn.awaitsBeat
}

// markAll makes the driver compare every name, in a view of that index or a
// later one.
func (d *driver) markAll(index uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.batch.markAll()
	d.minIndex, d.sweeping = max(d.minIndex, index), false
}

// onWithdrawal records that the node may be unable to delete this name's routes.
// The withdrawal may be that of a lost route, and not of an application, so the node's list is read.
// Before schema 6, the state doubts that only while the name has another announcer (protocol N7).
func (d *driver) onWithdrawal(name fsm.NameKey) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mirror.RoutesName(name) || time.Since(d.endedAt) < release.KeepaliveLimit {
		d.readAfter(resync.LostRoute, doubtInterval) // One list serves a second's withdrawals.
	}
	d.mirror.OnWithdrawal(name)
	if d.flight != nil {
		for _, route := range d.flight.sets {
			if route.Name == name {
				d.mirror.Add(route.LinkID).Reported = time.Now()
				d.flight.withdrawn = append(d.flight.withdrawn, route)
			}
		}
	}
	if d.releasing().OnWithdrawal(name) {
		d.after(timerMark, 0) // Its own routes may have waited for the report.
	}
	d.mirrorChanged(false)
}

// reconcile does the next thing for the node, if the slot is free. It never blocks.
func (d *driver) reconcile(what workKind) {
	view := d.l.view()
	d.mu.Lock()
	defer d.mu.Unlock()
	if what == routeWork {
		d.churn.awaitsBeat = false
	}
	switch {
	case d.stopped != nil:
		return
	case view.Index() < d.minIndex:
		d.requeue(what, viewDelay)
		return
	case d.flight != nil:
		d.markPending(what)
		d.yieldList()
		return
	}
	// A driver is stopped before a view is in place in which its session is not the
	// command session of a present node.
	node, ok := view.Node(d.id)
	if !ok {
		return
	}
	if d.stage == stageWaiting && !d.begin() {
		return // southbound tells when the stream is ready
	}
	d.noteRead()
	d.next(view, node, what)
	d.yieldList()
}

// next does the next thing for the node. d.mu is held.
func (d *driver) next(view *fsm.View, node *fsm.Node, what workKind) {
	switch {
	case d.flight != nil:
		d.markPending(what)
	case len(d.requests) > 0:
		d.markPending(what)
		d.serve()
	case time.Now().Before(d.pausedUntil):
		d.requeue(what, time.Until(d.pausedUntil))
	case d.listsTurn(view):
		d.markPending(what)
		d.askLists()
	case d.reads.BlocksCommands():
		d.markPending(what) // the turn of the lists wakes us
	case what != linkWork && (d.batch.open || !d.batch.waiting()): // no pass begins
		d.reconcileRoutes(view, node)
	default:
		if wait := d.passWait(view, what); wait > 0 {
			if d.requeue(what, wait); what == linkWork {
				d.dialDuringPause(view)
			}
		} else if what == linkWork {
			d.reconcileLinks(view)
		} else {
			d.reconcileRoutes(view, node)
		}
	}
}

// passWait returns the time until the driver may begin a pass. A hub's own pause gathers names too.
func (d *driver) passWait(view *fsm.View, what workKind) time.Duration {
	if what == routeWork && len(d.batch.next) > 0 && d.pace.links < pacedLinks {
		return d.churn.passWait(time.Now(), len(d.batch.next), view.NodeCount())
	}
	return d.pace.wait(what)
}

func (d *driver) markPending(what workKind) {
	if what == linkWork {
		d.linksNoted = true
	} else {
		d.routesNoted = true
	}
}

func (d *driver) requeue(what workKind, delay time.Duration) {
	if what == linkWork {
		d.l.links.AddAfter(d.id, delay)
	} else {
		d.l.routes.AddAfter(d.id, delay)
	}
}

// begin takes over the first command, which is in flight (protocol C3). It
// returns false while the stream cannot be called. Only the stream tells whether
// its first command was answered: that the log has the session as resumed, or has
// not, says nothing about that.
func (d *driver) begin() bool {
	first, ok := d.l.Nodes.FirstCommand(d.session.Name)
	if first.Burst && d.inherited == nil { // a takeover reads them anyway
		d.reads.Request(resync.NewSession) // whether a predecessor has read them since is not known
	}
	if first.Continued && d.replayed {
		d.reads.Request(resync.NewSession) // the node knows of no new session, and announces nothing again (protocol S5)
	}
	if !ok {
		if first.Continued {
			d.stage = stageContinued
		}
		return first.Continued
	}
	flight := d.occupy()
	first.OnAnswer(
		func(answer southbound.Answer) { d.firstAnswered(flight, first, answer) },
		func() { d.lateAnswer(flight) },
		func() { d.unanswered(flight) },
	)
	d.stage = stageBegun
	d.readAfter(resync.SoonAfterRegistration, soonAfter)
	d.readAfter(resync.LaterAfterRegistration, laterAfter)
	return true
}

// occupy takes the slot.
func (d *driver) occupy() *flight {
	d.flight = &flight{since: time.Now()}
	return d.flight
}

// freeSlot frees the slot and queues the work that became pending meanwhile.
func (d *driver) freeSlot() {
	d.flight = nil
	if d.linksNoted || d.reads.Wanted() || len(d.requests) > 0 {
		d.linksNoted = false
		d.l.links.Add(d.id)
	}
	d.queueNotedRoutes()
}

func (d *driver) queueNotedRoutes() {
	if d.routesNoted {
		d.routesNoted = false
		d.l.routes.Add(d.id)
	}
}

// call sends a request to the node; the slot is taken until handle has run.
// handle runs with the driver's lock held and frees the slot, itself or through
// a proposal.
func (d *driver) call(call southbound.Call, handle func(southbound.Answer)) {
	d.callAll([]southbound.Call{call}, func(answers []southbound.Answer) { handle(answers[0]) })
}

// callAll is call for requests that go out one right behind the other. If one fails, all have.
func (d *driver) callAll(calls []southbound.Call, handle func([]southbound.Answer)) {
	flight := d.occupy()
	d.comparedAt = 0
	answers := make([]southbound.Answer, len(calls))
	var answered atomic.Int32
	for i, call := range calls {
		call.NodeID, call.Session, call.Term = d.id, d.session.Name, d.l.term
		if i == len(calls)-1 { // a node answers in order
			call.Late = func() { d.lateAnswer(flight) }
			call.Silent = func() { d.unanswered(flight) }
		}
		d.l.Nodes.Call(call, d.traced(call, func(answer southbound.Answer) {
			if answers[i] = answer; int(answered.Add(1)) < len(answers) {
				return
			}
			for _, other := range answers {
				answer.Err = cmp.Or(answer.Err, other.Err)
			}
			d.answered(flight, answer.Err, func() { handle(answers) })
		}))
	}
}

func (d *driver) answered(flight *flight, err error, handle func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopped == nil && d.flight == flight && d.succeeded(err) {
		handle()
		d.mirrorChanged(false)
	}
}

// succeeded takes the outcome of the request that is out, and deals with a failure. d.mu is held.
func (d *driver) succeeded(err error) bool {
	d.l.counters.answered(err)
	if d.flight.request != nil && err != nil {
		d.flight.request.finish(err)
	}
	switch {
	case errors.Is(err, southbound.ErrTimeout):
		d.overdue(d.flight)
	case err != nil:
		d.failed(err)
	default:
		d.heard()
	}
	return err == nil
}

// failed frees the slot after a request that did not reach the node, or whose
// stream ended. What the node holds now is not known.
func (d *driver) failed(err error) {
	d.reads.Request(resync.RequestFailed)
	d.flight = nil
	if isUnreached(err) {
		// Not the node's failure: no attempt is counted (protocol C9). The end of
		// the session is on its way; if it is not, the next look will tell.
		d.l.links.AddAfter(d.id, time.Second)
		return
	}
	d.logger.Warn("request to the node failed", "session", d.session.Name, "error", err)
	d.backOff()
}

// isUnreached reports whether an error is of the way to the node, not of the node.
func isUnreached(err error) bool {
	return errors.Is(err, southbound.ErrStreamEnded) || errors.Is(err, southbound.ErrNoSession) || errors.Is(err, southbound.ErrUnreachable)
}

// backOff looks again after the next delay of the table, until the attempts are
// used up; then the next event, session or sweep does.
func (d *driver) backOff() {
	d.attempts++
	if d.attempts > d.l.MaxRequeues {
		d.l.counters.abandoned.Add(1)
		d.logger.Warn("gave up on the node until its next event", "attempts", d.attempts-1)
		d.attempts = 0
		return
	}
	delay := retryDelay(d.l.BaseRetryDelay, d.attempts)
	d.pausedUntil = time.Now().Add(delay)
	d.l.links.AddAfter(d.id, delay)
}

// retryDelay is base x 2^(attempt-1), and 30 s from the eighth attempt on.
func retryDelay(base time.Duration, attempt int) time.Duration {
	const (
		longest       = 30 * time.Second
		mostDoublings = 7
	)
	if attempt > mostDoublings {
		return longest
	}
	return min(base<<(attempt-1), longest)
}
