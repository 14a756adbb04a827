package batch

import (
	"slices"
	"strconv"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
)

var someName = fsm.Name{C0: "org", C1: "ns", C2: "app", ID: fsm.NoInstance}

// What is marked while a node answers nothing is bounded: beyond the bound all is
// compared, and nothing that was marked is lost.
func TestABatchIsBounded(t *testing.T) {
	name := func(i int) fsm.NameKey { return fsm.Name{C0: strconv.Itoa(i)}.Key() }
	b := New()
	for i := range maxDirty {
		b.MarkDirty(name(i))
	}
	if b.allDirty || len(b.dirty) != maxDirty {
		t.Fatalf("all %v, %d names", b.allDirty, len(b.dirty))
	}
	b.MarkDirty(name(maxDirty))
	b.MarkDirty(name(0))
	if !b.allDirty || len(b.dirty) != 0 {
		t.Fatalf("all %v, %d names", b.allDirty, len(b.dirty))
	}
}

// A later batch would confirm the routes that an earlier one had to leave out.
func TestBatchesStayBlockedUntilAllNamesAreCompared(t *testing.T) {
	b, view := New(), fsm.New().View()
	all := func(bool) Scan { return Scan{} }
	b.confirmationBlocked = true
	b.MarkDirty(someName.Key())
	if b.Start(view, 0, all); !b.confirmationBlocked {
		t.Error("a batch of one name may confirm")
	}
	b.MarkAllDirty()
	if b.Start(view, 0, all); b.confirmationBlocked {
		t.Error("a batch of all names may not confirm")
	}
}

// A gateway that is a second behind the churn must not compare all its routes to catch up.
func TestOnlyANodeThatLacksMostRoutesGetsAPassForManyNames(t *testing.T) {
	for held, wantPass := range map[int]bool{0: true, 10_000: false} {
		b, passed := New(), false
		for i := range 1000 {
			b.MarkDirty(fsm.Name{C0: strconv.Itoa(i)}.Key())
		}
		b.Start(fsm.New().View(), held, func(bool) Scan {
			passed = true
			return Scan{}
		})
		if passed != wantPass {
			t.Errorf("with %d routes: a pass %v, want %v", held, passed, wantPass)
		}
	}
}

func TestANameThatIsMarkedAgainIsLookedUpAgain(t *testing.T) {
	view, gone := fsm.New().View(), desired.Name{Key: someName.Key(), Record: &fsm.NameRecord{}}
	for what, mark := range map[string]func(*Batch){
		"alone":           func(b *Batch) { b.MarkDirty(gone.Key) },
		"with all others": (*Batch).MarkAllDirty,
	} {
		b := New()
		b.openedAtIndex = view.Index() + 1 // of another view
		if mark(b); b.WithCurrentState(view, gone).Record != nil {
			t.Errorf("marked %s, a name that is gone counts as announced", what)
		}
	}
}

func TestOnlyABatchOfSingleNamesIsRoutine(t *testing.T) {
	b, view, all := New(), fsm.New().View(), func(bool) Scan { return Scan{} }
	b.MarkAllDirty()
	if b.Start(view, 0, all); b.Close().OnlyNamesChanged {
		t.Error("a pass over all names is routine")
	}
	b.MarkDirty(someName.Key())
	if b.Start(view, 0, all); !b.Close().OnlyNamesChanged {
		t.Error("the change of one name is not routine")
	}
}

func TestNamesThatAreComparedAgainComeNext(t *testing.T) {
	var names []desired.Name
	for _, first := range []string{"a", "b", "c", "d"} {
		names = append(names, desired.Name{Key: fsm.Name{C0: first}.Key()})
	}
	b := New()
	b.MarkAllDirty()
	b.Start(fsm.New().View(), 0, func(bool) Scan { return Scan{Names: slices.Clone(names)} })
	b.Advance(3, names[:2])
	if want := []desired.Name{names[0], names[1], names[3]}; !slices.Equal(b.Remaining(), want) {
		t.Errorf("the rest is %v, want %v", b.Remaining(), want)
	}
	for want := 2; want >= 0; want-- {
		if b.RetryCount() != want {
			t.Errorf("%d names are to be compared again, want %d", b.RetryCount(), want)
		}
		b.Advance(1, nil)
	}
}

// Otherwise a name that moves during a long batch would get its new route beside the old one.
func TestANameThatChangesDuringAPassMayHaveSurplusRoutes(t *testing.T) {
	b := New()
	b.hasNoUnwantedRoutes = true
	if b.MayHaveUnwantedRoute(someName.Key()) {
		t.Error("the routes of an unchanged name are searched again")
	}
	if b.MarkDirty(someName.Key()); !b.MayHaveUnwantedRoute(someName.Key()) {
		t.Error("the routes of a changed name are not searched")
	}
}

// A confirmed index tells operators that the node has all its routes.
func TestOnlyABatchThatLeavesNothingOutIsComplete(t *testing.T) {
	for what, test := range map[string]struct {
		first    Findings
		complete bool
	}{
		"all is done":                     {complete: true},
		"a route of the first part waits": {first: Findings{BlocksConfirmation: true}},
	} {
		b := New()
		b.MarkDirty(someName.Key())
		b.Start(fsm.New().View(), 0, nil)
		b.AddFindings(test.first)
		b.AddFindings(Findings{})
		b.Advance(1, nil)
		if complete := b.Close().Complete; complete != test.complete {
			t.Errorf("%s: the batch is complete: %v", what, complete)
		}
	}
}
