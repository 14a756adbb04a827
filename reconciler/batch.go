package reconciler

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
)

// batch is the routes that a driver compares. What is marked while a batch is
// worked off waits for the next one, so that a batch ends, and with it the index
// that it confirms advances, however busy the fleet is (protocol C8).
type batch struct {
	next    map[fsm.NameKey]struct{}
	nextAll bool
	// nextConfirms asks for a batch even if no name is marked, for the sake of its confirmation.
	nextConfirms bool
	// trySums: a sweep or a matching digest has marked all names, so probably nothing differs.
	// It is only a hint.
	trySums bool

	open     bool
	index    uint64 // of the view when the batch was opened
	names    []desired.Name
	at       int  // names before it are done
	relevant bool // there is something to confirm
	// noSurplus says that a pass over all names has found only missing routes, as at a new gateway.
	noSurplus bool
	// routine says that nothing but changes of names has led to the batch.
	routine bool
	// blocked: a route waits for its connection, so the index is not confirmed. That
	// lasts until all names are compared again.
	blocked bool
	// stale are the links over which a route that misleads messages has to stay, by id. That lasts
	// as long as blocked does.
	stale map[string]bool
	// cause is what the routes wait for, and waitingSince since when they have without a break.
	cause        fsm.RouteWait
	waitingSince time.Time
	// unfinished: names of this batch get their routes in the next one.
	unfinished bool
	// refused: the node refused a route of this batch.
	refused bool
}

// maxMarked bounds the names that wait to be compared one by one: a node may obey
// nothing while any number of them come and go. Beyond it all are compared.
const maxMarked = 10_000

const (
	// lookUpCost is how many names a pass visits in the time that it takes to look one up.
	lookUpCost = 20
	// surplusCost is how many names a pass visits in the time that it spends on a route that the node holds,
	// if some of those are unwanted. Under churn some always are.
	surplusCost = 5
	// fewMarked names are always looked up.
	fewMarked = 100
)

func newBatch() batch { return batch{next: map[fsm.NameKey]struct{}{}, stale: map[string]bool{}} }

func (b *batch) mark(name fsm.NameKey) {
	switch {
	case b.nextAll:
	case len(b.next) == maxMarked:
		b.markAll()
	default:
		b.next[name] = struct{}{}
	}
}

func (b *batch) markAll() {
	b.nextAll = true
	clear(b.next)
}

func (b *batch) waiting() bool { return b.nextAll || b.nextConfirms || len(b.next) > 0 }

func (b *batch) atRest() bool { return !b.open && !b.waiting() && !b.blocked }

// passIsCheaper reports whether one pass over all names costs less than looking up the marked ones. If a
// driver that has fallen behind took the dearer way, it would fall further behind.
func (b *batch) passIsCheaper(names, held int) bool {
	return len(b.next) > max(fewMarked, (names+held*surplusCost)/lookUpCost)
}

// start opens a batch of what is marked, for a node that holds so many routes. If everything is marked, or a
// pass is cheaper, all says which names differ and whether there is something to confirm.
func (b *batch) start(view *fsm.View, held int, all func() (names []desired.Name, relevant bool)) {
	var names []desired.Name
	relevant := false
	b.noSurplus = false
	if b.nextAll || b.passIsCheaper(view.NameCount(), held) {
		names, relevant = all()
		if b.cause == (fsm.RouteWait{}) {
			b.waitingSince = time.Time{}
		}
		b.blocked, b.cause = false, fsm.RouteWait{}
		clear(b.stale)
	} else {
		names = make([]desired.Name, 0, len(b.next))
		for key := range b.next {
			names = append(names, desired.LookUp(view, key))
		}
		slices.SortFunc(names, desired.Compare)
	}
	if len(b.next) > fewMarked || b.nextAll {
		b.next = map[fsm.NameKey]struct{}{} // A map never shrinks.
	}
	clear(b.next)
	b.routine = !b.nextAll && (b.routine || !b.unfinished) // A batch that finishes another is as urgent.
	b.nextAll, b.nextConfirms, b.trySums, b.unfinished, b.refused = false, false, false, false, false
	b.open, b.index, b.names, b.at, b.relevant = true, view.Index(), names, 0, relevant
}

// reportAfter is how long routes wait before the log is told why. Most waits last a round trip.
const reportAfter = time.Second

// hold notes that routes wait for some time, and returns when to look again.
func (b *batch) hold(cause fsm.RouteWait, left time.Duration) time.Duration {
	if b.blocked, b.cause = true, cause; b.waitingSince.IsZero() {
		b.waitingSince = time.Now()
	}
	if untilReport := reportAfter - time.Since(b.waitingSince); untilReport > 0 {
		return min(left, untilReport)
	}
	return left
}

// reportedWait returns the wait that the state is to have.
func (b *batch) reportedWait(view *fsm.View) fsm.RouteWait {
	if view.ActiveSchema() < fsm.WitnessSchema || time.Since(b.waitingSince) < reportAfter {
		return fsm.RouteWait{}
	}
	return b.cause
}

// current returns a name of the batch as a view has it. A driver is marked before it sees a
// view, so a name that is not marked again has not changed for its node.
func (b *batch) current(view *fsm.View, name desired.Name) desired.Name {
	if _, again := b.next[name.Key]; view.Index() != b.index && (again || b.nextAll) {
		return desired.LookUp(view, name.Key)
	}
	return name
}

// mayHaveSurplus reports whether the node may hold an unwanted route of a name of the batch.
func (b *batch) mayHaveSurplus(name fsm.NameKey) bool {
	_, again := b.next[name]
	return !b.noSurplus || again || b.nextAll
}

func (b *batch) rest() []desired.Name { return b.names[b.at:] }

func (b *batch) close() { b.open, b.names = false, nil }
