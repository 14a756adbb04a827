package reconciler

import (
	"strconv"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
)

// What is marked while a node answers nothing is bounded: beyond the bound all is
// compared, and nothing that was marked is lost.
func TestABatchIsBounded(t *testing.T) {
	name := func(i int) fsm.NameKey { return fsm.Name{C0: strconv.Itoa(i)}.Key() }
	b := newBatch()
	for i := range maxMarked {
		b.mark(name(i))
	}
	if b.nextAll || len(b.next) != maxMarked {
		t.Fatalf("all %v, %d names", b.nextAll, len(b.next))
	}
	b.mark(name(maxMarked))
	b.mark(name(0))
	if !b.nextAll || len(b.next) != 0 {
		t.Fatalf("all %v, %d names", b.nextAll, len(b.next))
	}
}

// A later batch would confirm the routes that an earlier one had to leave out.
func TestBatchesStayBlockedUntilAllNamesAreCompared(t *testing.T) {
	b, view := newBatch(), fsm.New().View()
	all := func() ([]desired.Name, bool) { return nil, false }
	b.blocked = true
	b.mark(timerName.Key())
	if b.start(view, 0, all); !b.blocked {
		t.Error("a batch of one name may confirm")
	}
	b.markAll()
	if b.start(view, 0, all); b.blocked {
		t.Error("a batch of all names may not confirm")
	}
}

// A gateway that is a second behind the churn must not compare all its routes to catch up.
func TestOnlyANodeThatLacksMostRoutesGetsAPassForManyNames(t *testing.T) {
	for held, wantPass := range map[int]bool{0: true, 10_000: false} {
		b, passed := newBatch(), false
		for i := range 1000 {
			b.mark(fsm.Name{C0: strconv.Itoa(i)}.Key())
		}
		b.start(fsm.New().View(), held, func() ([]desired.Name, bool) {
			passed = true
			return nil, false
		})
		if passed != wantPass {
			t.Errorf("with %d routes: a pass %v, want %v", held, passed, wantPass)
		}
	}
}

func TestANameThatIsMarkedAgainIsLookedUpAgain(t *testing.T) {
	view, gone := fsm.New().View(), desired.Name{Key: timerName.Key(), Record: &fsm.NameRecord{}}
	for what, mark := range map[string]func(*batch){
		"alone":           func(b *batch) { b.mark(gone.Key) },
		"with all others": (*batch).markAll,
	} {
		b := newBatch()
		b.index = view.Index() + 1 // of another view
		if mark(&b); b.current(view, gone).Record != nil {
			t.Errorf("marked %s, a name that is gone counts as announced", what)
		}
	}
}

func TestFinishingAnUrgentBatchIsNotRoutine(t *testing.T) {
	view, all := fsm.New().View(), func() ([]desired.Name, bool) { return nil, false }
	for _, unfinished := range []bool{false, true} {
		b := newBatch()
		b.markAll()
		b.start(view, 0, all)
		b.unfinished = unfinished
		b.mark(timerName.Key())
		if b.start(view, 0, all); b.routine == unfinished {
			t.Errorf("the first batch is unfinished: %v; the second is routine: %v", unfinished, b.routine)
		}
	}
}

// Otherwise a name that moves during a long batch would get its new route beside the old one.
func TestANameThatChangesDuringAPassMayHaveSurplusRoutes(t *testing.T) {
	b := newBatch()
	b.noSurplus = true
	if b.mayHaveSurplus(timerName.Key()) {
		t.Error("the routes of an unchanged name are searched again")
	}
	if b.mark(timerName.Key()); !b.mayHaveSurplus(timerName.Key()) {
		t.Error("the routes of a changed name are not searched")
	}
}
