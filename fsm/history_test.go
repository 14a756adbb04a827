package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func addSegmentBy(identity, segment string) *slimcppb.Command {
	return &slimcppb.Command{
		Caller:  &slimcppb.Caller{Identity: identity, Proof: "basic", Address: "192.0.2.1:5", Action: "add segment", Subject: segment},
		Payload: &slimcppb.Command_AddSegment{AddSegment: &slimcppb.AddSegment{Name: segment}},
	}
}

// What operators asked for is remembered once each, with what became of it.
func TestHistoryOfChanges(t *testing.T) {
	h := newHistoryOf(t, 2)
	add := addSegmentBy("alice", "s")
	add.RequestId = "1"
	h.apply(add, addSegmentBy("bob", ""))
	again := addSegmentBy("alice", "s")
	again.RequestId = "1"
	h.apply(again)
	anonymous := addSegmentBy("", "t")
	anonymous.Caller.Action = "" // of a binary that does not say it
	h.apply(anonymous)
	var got []string
	for _, change := range h.view().History() {
		got = append(got, fmt.Sprintf("%s %s %q %t", change.Identity, change.Action, change.Subject, change.ErrorName == ""))
		if change.At.IsZero() || change.Index == 0 {
			t.Errorf("%+v", change)
		}
	}
	equal(t, "history", strings.Join(got, ", "), `alice add segment "s" true, bob add segment "" false`)
}

func TestHistoryIsBounded(t *testing.T) {
	h := newHistoryOf(t, 2)
	for i := range MaxHistory + 10 {
		h.apply(addSegmentBy(strings.Repeat("ö", 2000), fmt.Sprint(i)))
	}
	equal(t, "changes", h.store.state.history.len(), MaxHistory)
	equal(t, "the oldest", h.view().History()[0].Subject, "10")
	equal(t, "bytes of a name", len(h.view().History()[0].Identity), 2048)
}

func TestAnonymousChangesMakeRoomFirst(t *testing.T) {
	h := newHistoryOf(t, 2)
	h.apply(addSegmentBy("", "0"))
	h.apply(addSegmentBy("alice", "kept"))
	for i := range MaxHistory {
		h.apply(addSegmentBy("", fmt.Sprint(i)))
	}
	equal(t, "the oldest", h.view().History()[0].Subject, "kept")
}

// An older binary reads the state until an upgrade is finalized.
func TestNoHistoryBeforeSchema2(t *testing.T) {
	h := newHistoryOf(t, 1)
	h.apply(addSegmentBy("alice", "s"))
	equal(t, "changes", h.store.state.history.len(), 0)
}

// A restore takes nothing back that was done since.
func TestHistorySurvivesARestore(t *testing.T) {
	h := newHistoryOf(t, 2)
	h.apply(addSegmentBy("alice", "before"))
	file := snapshotBytes(t, h.store)
	h.apply(addSegmentBy("bob", "after"))
	h.restore(file)
	var subjects []string
	for _, change := range h.view().History() {
		subjects = append(subjects, change.Subject)
	}
	equal(t, "history", strings.Join(subjects, " "), "before after")
}

// The oracle is a plain list, from which the oldest anonymous record goes, or else the oldest of all.
func TestAnAnonymousCallerPushesOutNoRecordOfAnother(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var state tables
		var want []*ChangeRecord
		for i, identity := range rapid.SliceOf(rapid.SampledFrom([]string{"", "alice"})).Draw(t, "callers") {
			if len(want) == 4 {
				at := max(0, slices.IndexFunc(want, func(change *ChangeRecord) bool { return change.Identity == "" }))
				want = slices.Delete(want, at, at+1)
				state.history.evict()
			}
			record := &ChangeRecord{Identity: identity, Subject: fmt.Sprint(i)}
			want, state.history.rest = append(want, record), append(state.history.rest, record)
			newest := slices.Collect(state.NewestChanges())
			if slices.Reverse(newest); !slices.Equal(state.History(), want) || !slices.Equal(newest, want) {
				t.Fatalf("after %d changes the history is %v, want %v", i+1, state.History(), want)
			}
		}
	})
}
