package batch

import (
	"maps"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
)

// Batch is the names that a driver is comparing, and those that are marked for the next batch. It has no lock.
type Batch struct {
	next    map[fsm.NameKey]struct{}
	nextAll bool
	// nextConfirms asks for a batch even if no name is marked, for the sake of its confirmation.
	nextConfirms bool
	// trySums says that probably nothing differs although all names are marked. It is only a hint.
	trySums bool

	open bool
	// index is that of the view when the batch was opened.
	index uint64
	// names are those that have yet to be done.
	names []desired.Name
	// again is how many of the first names have lost their old route and still lack the new one.
	again int
	// relevant says that there is something to confirm.
	relevant bool
	// noSurplus says that a pass over all names has found only missing routes, as at a new gateway.
	noSurplus bool
	// routine says that nothing but changes of names has led to the batch.
	routine bool
	// blocked says that a route waits, so that the index is not confirmed. That lasts until all names are
	// compared again.
	blocked bool
	// stale has the ids of the links over which a route that misleads messages has to stay. That lasts as long
	// as blocked does.
	stale map[string]bool
	// cause is what the routes wait for, and waitingSince is since when they have waited without a break.
	cause        fsm.RouteWait
	waitingSince time.Time
	// refused says that the node has refused a route of this batch.
	refused bool
}

// maxMarked bounds the names that wait to be compared one by one, since a node may obey nothing while any
// number of them come and go. Beyond it all names are compared.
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

// New returns a batch that is closed, with no name marked.
func New() *Batch { return &Batch{next: map[fsm.NameKey]struct{}{}, stale: map[string]bool{}} }

// Mark has the next batch compare a name.
func (b *Batch) Mark(name fsm.NameKey) {
	switch {
	case b.nextAll:
	case len(b.next) == maxMarked:
		b.MarkAll()
	default:
		b.next[name] = struct{}{}
	}
}

// MarkAll has the next batch compare all names.
func (b *Batch) MarkAll() {
	b.nextAll = true
	clear(b.next)
}

// MarkAllAsUnchanged is MarkAll for a caller who expects that nothing differs.
func (b *Batch) MarkAllAsUnchanged() {
	b.MarkAll()
	b.trySums = true
}

// MarkConfirmation asks for a next batch even if no name is marked, so that it confirms its index.
func (b *Batch) MarkConfirmation() { b.nextConfirms = true }

// Marked returns how many single names are marked, and whether all names are.
func (b *Batch) Marked() (names int, all bool) { return len(b.next), b.nextAll }

// Waiting reports whether there is a reason for a next batch.
func (b *Batch) Waiting() bool { return b.nextAll || b.nextConfirms || len(b.next) > 0 }

// IsOpen reports whether a batch has been started and not closed.
func (b *Batch) IsOpen() bool { return b.open }

// AtRest reports whether every route was right at the last look, and nothing is marked.
func (b *Batch) AtRest() bool { return !b.open && !b.Waiting() && !b.blocked }

// passIsCheaper reports whether one pass over all names costs less than looking up the marked ones. If a
// driver that has fallen behind took the dearer way, it would fall further behind.
func (b *Batch) passIsCheaper(names, held int) bool {
	return len(b.next) > max(fewMarked, (names+held*surplusCost)/lookUpCost)
}

// Pass is what one pass over all names has found.
type Pass struct {
	// Names are those of which the node holds too many or too few routes, in order.
	Names []desired.Name
	// Relevant says that something was stamped since the node's last confirmation.
	Relevant bool
	// NoSurplus says that the node holds no unwanted route.
	NoSurplus bool
}

// Start opens a batch of what is marked, for a node that holds so many routes. It calls all if every name is
// marked, or if a pass is cheaper.
func (b *Batch) Start(view *fsm.View, held int, all func(trySums bool) Pass) {
	var pass Pass
	if b.nextAll || b.passIsCheaper(view.NameCount(), held) {
		pass = all(b.trySums)
		b.unblock()
	} else {
		pass.Names = make([]desired.Name, 0, len(b.next))
		for key := range b.next {
			pass.Names = append(pass.Names, desired.LookUp(view, key))
		}
		slices.SortFunc(pass.Names, desired.Compare)
	}
	b.routine = !b.nextAll
	b.clearMarks()
	b.open = true
	b.index = view.Index()
	b.names, b.again = pass.Names, 0
	b.relevant = pass.Relevant
	b.noSurplus = pass.NoSurplus
	b.refused = false
}

// unblock forgets why routes have waited. A pass over all names finds those again that still do.
func (b *Batch) unblock() {
	if b.cause == (fsm.RouteWait{}) {
		b.waitingSince = time.Time{}
	}
	b.blocked = false
	b.cause = fsm.RouteWait{}
	clear(b.stale)
}

func (b *Batch) clearMarks() {
	if len(b.next) > fewMarked || b.nextAll {
		b.next = map[fsm.NameKey]struct{}{} // A map never shrinks.
	}
	clear(b.next)
	b.nextAll = false
	b.nextConfirms = false
	b.trySums = false
}

// Rest returns the names of the open batch that have yet to be done.
func (b *Batch) Rest() []desired.Name { return b.names }

// Current returns a name of the batch as a view has it. A driver is marked before it sees a view, so a name
// that is not marked again has not changed for its node.
func (b *Batch) Current(view *fsm.View, name desired.Name) desired.Name {
	if _, again := b.next[name.Key]; view.Index() != b.index && (again || b.nextAll) {
		return desired.LookUp(view, name.Key)
	}
	return name
}

// MayHaveSurplus reports whether the node may hold an unwanted route of a name of the batch.
func (b *Batch) MayHaveSurplus(name fsm.NameKey) bool {
	_, again := b.next[name]
	return !b.noSurplus || again || b.nextAll
}

// Findings are what comparing some names has shown about their batch.
type Findings struct {
	// Relevant says that there is something to confirm.
	Relevant bool
	// Blocked says that a route is neither known to be right, nor can be put right now.
	Blocked bool
	// Stale has the ids of the links over which a route that misleads messages has to stay.
	Stale []string
}

// Relevant reports whether the open batch is already known to have something to confirm.
func (b *Batch) Relevant() bool { return b.relevant }

// Note adds findings to the open batch.
func (b *Batch) Note(found Findings) {
	b.relevant = b.relevant || found.Relevant
	b.blocked = b.blocked || found.Blocked
	for _, id := range found.Stale {
		b.stale[id] = true
	}
}

// Block keeps batches from confirming their index until all names are compared again.
func (b *Batch) Block() { b.blocked = true }

// NoteRefusal records that the node has refused a route of the open batch.
func (b *Batch) NoteRefusal() { b.refused = true }

// Advance takes the first names of the rest for done, except for some of them that are to be compared again.
// Those come next, since they have lost their old route and still lack the new one.
func (b *Batch) Advance(done int, again []desired.Name) {
	b.names = b.names[done-len(again):]
	copy(b.names, again)
	b.again = len(again) + max(0, b.again-done)
}

// Again returns how many of the first names of the rest are there to be compared again.
func (b *Batch) Again() int { return b.again }

// reportAfter is how long routes wait before the log is told why. Most waits last a round trip.
const reportAfter = time.Second

// Hold notes that routes wait for some time, and returns when to look again.
func (b *Batch) Hold(cause fsm.RouteWait, left time.Duration) time.Duration {
	b.blocked = true
	b.cause = cause
	if b.waitingSince.IsZero() {
		b.waitingSince = time.Now()
	}
	if untilReport := reportAfter - time.Since(b.waitingSince); untilReport > 0 {
		return min(left, untilReport)
	}
	return left
}

// ReportedWait returns the wait that the state is to have.
func (b *Batch) ReportedWait(view *fsm.View) fsm.RouteWait {
	if view.ActiveSchema() < fsm.WitnessSchema || time.Since(b.waitingSince) < reportAfter {
		return fsm.RouteWait{}
	}
	return b.cause
}

// StaleLinks returns the links with routes that mislead messages, as the state keeps them.
func (b *Batch) StaleLinks(view *fsm.View) []string {
	if view.ActiveSchema() < fsm.FlowSchema || len(b.stale) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(b.stale))[:min(len(b.stale), fsm.MaxFailures)]
}

// Result is how a batch has ended.
type Result struct {
	// Index is that of the view when the batch was opened.
	Index uint64
	// Complete says that no route of that view waits, so the index may be confirmed.
	Complete bool
	// Relevant says that there is something to confirm.
	Relevant bool
	// Routine says that nothing but changes of names has led to the batch.
	Routine bool
	// Refused says that the node has refused a route.
	Refused bool
}

// Close ends the open batch.
func (b *Batch) Close() Result {
	b.open = false
	b.names = nil
	return Result{Index: b.index, Complete: !b.blocked, Relevant: b.relevant, Routine: b.routine, Refused: b.refused}
}
