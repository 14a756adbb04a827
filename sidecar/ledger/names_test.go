package ledger_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheSumOfTheStateSaysWhichNoticesAreMissed(t *testing.T) {
	for _, c := range []struct {
		state  []string
		missed []uint64
		ok     bool
	}{
		{[]string{"old", "a"}, []uint64{2, 3}, true},
		{[]string{"old", "a", "b"}, []uint64{3}, true},
		{[]string{"a", "b"}, nil, true},
		{[]string{"old"}, nil, false}, // The cluster has forgotten what it had confirmed.
		{nil, nil, false},
	} {
		r := listed(t, []string{"old"}, nil)
		r.ConfirmNoticesUpTo(r.announce("a"))
		r.announce("b")
		r.withdraw("old")
		if missed, ok := r.resume(c.state...); ok != c.ok || !slices.Equal(missed, c.missed) {
			t.Errorf("a state with %v misses %v, resumed: %v", c.state, missed, ok)
		}
	}
}

func TestOnlyTheNamesOfOthersAreForeign(t *testing.T) {
	r := listed(t, []string{"listed"}, nil)
	r.announce("announced")
	r.announce("twice")
	r.announce("twice")
	if count := r.CountForeignNames(routes(nil, "listed", "far", "announced", "twice", "away")); count != 2 {
		t.Errorf("%d names are foreign, want 2", count)
	}
}

func TestANoticeThatChangesNoSumIsSentAgain(t *testing.T) {
	r := listed(t, []string{"a"}, nil)
	second := r.announce("a")
	if missed, ok := r.resume("a"); !ok || !slices.Equal(missed, []uint64{second}) {
		t.Errorf("missed are %v, resumed: %v", missed, ok)
	}
}

func TestARepetitionCountsOnlyOnceItIsConfirmed(t *testing.T) {
	for _, confirmed := range []bool{true, false} {
		r := listed(t, []string{"a"}, nil)
		r.ConfirmNoticesUpTo(1 << 40) // A confirmation covers no notice that comes later.
		if _, ok := r.Resume(nil); ok {
			t.Error("it resumes at a replica that has not said what it knows")
		}
		if number := r.EndFullResend(); confirmed {
			r.ConfirmNoticesUpTo(number)
		}
		if _, ok := r.resume("a"); ok != confirmed {
			t.Errorf("confirmed: %v, resumed: %v", confirmed, ok)
		}
	}
}

func TestANoticeDuringAListIsNotUndoneByIt(t *testing.T) {
	r := listed(t, []string{"old"}, nil)
	id := r.askForList()
	r.announce("new")
	r.ConfirmNoticesUpTo(r.withdraw("old"))
	r.answerList(id, []string{"old"}, nil)
	if _, ok := r.resume("new"); !ok {
		t.Error("the ledger has other names than the node")
	}
}

func TestAWithdrawalThatMayStemFromALostLinkIsNotSentAgain(t *testing.T) {
	r := listed(t, []string{"a"}, []string{"a"})
	r.withdraw("a")
	if missed, ok := r.resume("a"); ok {
		t.Errorf("the notices %v would be believed", missed)
	}
}

func TestOnlyAListTellsWhetherANameOfTwoApplicationsHasEnded(t *testing.T) {
	for how, second := range map[string]func(*rig){
		"announced":       func(r *rig) { r.announce("a") },
		"listed":          func(r *rig) { r.answerList(r.askForList(), []string{"a", "a"}, nil) },
		"behind the list": func(r *rig) { id := r.askForList(); r.announce("a"); r.answerList(id, []string{"a"}, nil) },
	} {
		for _, state := range [][]string{{"a"}, nil} {
			r := listed(t, []string{"a"}, nil)
			second(r)
			r.ConfirmNoticesUpTo(r.withdraw("a"))
			if _, ok := r.resume(state...); ok {
				t.Errorf("the second one is %s, and a state with %v is believed", how, state)
			}
		}
	}
}

func TestManyNoticesNeedARepetitionOnlyInABurstOrUnconfirmed(t *testing.T) {
	for _, c := range []struct {
		pause         time.Duration
		confirmed, ok bool
	}{{time.Second, true, true}, {time.Second, false, false}, {time.Millisecond, true, false}} {
		synctest.Test(t, func(t *testing.T) {
			r := listed(t, nil, nil)
			var names []string
			for i := range 100 {
				names = append(names, fmt.Sprint("agent ", i))
				if number := r.announce(names[i]); c.confirmed {
					r.ConfirmNoticesUpTo(number)
				}
				time.Sleep(c.pause)
			}
			if _, ok := r.resume(names...); ok != c.ok {
				t.Errorf("%+v: resumed: %v", c, ok)
			}
		})
	}
}

// The node may have made its list before the burst, and may have dropped notices in it.
func TestAListThatABurstHasOvertakenIsNotBelieved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := listed(t, nil, nil)
		id := r.askForList()
		var names []string
		for i := range 100 {
			names = append(names, fmt.Sprint("agent ", i))
			r.ConfirmNoticesUpTo(r.announce(names[i]))
		}
		r.answerList(id, nil, nil)
		if _, ok := r.resume(names...); ok {
			t.Error("it resumes without the names that the node may have dropped")
		}
	})
}

func TestAConfirmationLeavesTheLaterNotices(t *testing.T) {
	r := listed(t, nil, nil)
	first, second := r.announce("a"), r.announce("b")
	r.ConfirmNoticesUpTo(first)
	if missed, ok := r.resume("a"); !ok || !slices.Equal(missed, []uint64{second}) {
		t.Errorf("missed are %v, resumed: %v", missed, ok)
	}
}
