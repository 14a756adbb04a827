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
	for i := range maxMarked {
		b.Mark(name(i))
	}
	if b.nextAll || len(b.next) != maxMarked {
		t.Fatalf("all %v, %d names", b.nextAll, len(b.next))
	}
	b.Mark(name(maxMarked))
	b.Mark(name(0))
	if !b.nextAll || len(b.next) != 0 {
		t.Fatalf("all %v, %d names", b.nextAll, len(b.next))
	}
}

// A later batch would confirm the routes that an earlier one had to leave out.
func TestBatchesStayBlockedUntilAllNamesAreCompared(t *testing.T) {
	b, view := New(), fsm.New().View()
	all := func(bool) Pass { return Pass{} }
	b.blocked = true
	b.Mark(someName.Key())
	if b.Start(view, 0, all); !b.blocked {
		t.Error("a batch of one name may confirm")
	}
	b.MarkAll()
	if b.Start(view, 0, all); b.blocked {
		t.Error("a batch of all names may not confirm")
	}
}

// A gateway that is a second behind the churn must not compare all its routes to catch up.
func TestOnlyANodeThatLacksMostRoutesGetsAPassForManyNames(t *testing.T) {
	for held, wantPass := range map[int]bool{0: true, 10_000: false} {
		b, passed := New(), false
		for i := range 1000 {
			b.Mark(fsm.Name{C0: strconv.Itoa(i)}.Key())
		}
		b.Start(fsm.New().View(), held, func(bool) Pass {
			passed = true
			return Pass{}
		})
		if passed != wantPass {
			t.Errorf("with %d routes: a pass %v, want %v", held, passed, wantPass)
		}
	}
}

func TestANameThatIsMarkedAgainIsLookedUpAgain(t *testing.T) {
	view, gone := fsm.New().View(), desired.Name{Key: someName.Key(), Record: &fsm.NameRecord{}}
	for what, mark := range map[string]func(*Batch){
		"alone":           func(b *Batch) { b.Mark(gone.Key) },
		"with all others": (*Batch).MarkAll,
	} {
		b := New()
		b.index = view.Index() + 1 // of another view
		if mark(b); b.Current(view, gone).Record != nil {
			t.Errorf("marked %s, a name that is gone counts as announced", what)
		}
	}
}

func TestOnlyABatchOfSingleNamesIsRoutine(t *testing.T) {
	b, view, all := New(), fsm.New().View(), func(bool) Pass { return Pass{} }
	b.MarkAll()
	if b.Start(view, 0, all); b.Close().Routine {
		t.Error("a pass over all names is routine")
	}
	b.Mark(someName.Key())
	if b.Start(view, 0, all); !b.Close().Routine {
		t.Error("the change of one name is not routine")
	}
}

func TestNamesThatAreComparedAgainComeNext(t *testing.T) {
	var names []desired.Name
	for _, first := range []string{"a", "b", "c", "d"} {
		names = append(names, desired.Name{Key: fsm.Name{C0: first}.Key()})
	}
	b := New()
	b.MarkAll()
	b.Start(fsm.New().View(), 0, func(bool) Pass { return Pass{Names: slices.Clone(names)} })
	b.Advance(3, names[:2])
	if want := []desired.Name{names[0], names[1], names[3]}; !slices.Equal(b.Rest(), want) {
		t.Errorf("the rest is %v, want %v", b.Rest(), want)
	}
	for want := 2; want >= 0; want-- {
		if b.Again() != want {
			t.Errorf("%d names are to be compared again, want %d", b.Again(), want)
		}
		b.Advance(1, nil)
	}
}

// Otherwise a name that moves during a long batch would get its new route beside the old one.
func TestANameThatChangesDuringAPassMayHaveSurplusRoutes(t *testing.T) {
	b := New()
	b.noSurplus = true
	if b.MayHaveSurplus(someName.Key()) {
		t.Error("the routes of an unchanged name are searched again")
	}
	if b.Mark(someName.Key()); !b.MayHaveSurplus(someName.Key()) {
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
		"a route of the first part waits": {first: Findings{Blocked: true}},
	} {
		b := New()
		b.Mark(someName.Key())
		b.Start(fsm.New().View(), 0, nil)
		b.Note(test.first)
		b.Note(Findings{})
		b.Advance(1, nil)
		if complete := b.Close().Complete; complete != test.complete {
			t.Errorf("%s: the batch is complete: %v", what, complete)
		}
	}
}
