package fsm

import (
	"fmt"
	"reflect"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// siblingFaultsCommand says that a node lacks that many names and keeps as many.
func siblingFaultsCommand(id string, names int) *slimcppb.Command {
	routes := FaultyRoutes{Count: uint64(names), Siblings: []string{"a/2"}}
	for i := range names {
		routes.Names = append(routes.Names, Name{C0: "org", C2: fmt.Sprint(i), ID: NoInstance})
	}
	set := &slimcppb.SetSiblingFaults{NodeId: id, Faults: (&SiblingFaults{Index: 1, Missing: routes, Stale: routes}).Proto()}
	return &slimcppb.Command{Term: testTerm, Payload: &slimcppb.Command_SetSiblingFaults{SetSiblingFaults: set}}
}

func TestSiblingFaultsLastUntilTheyAreEndedOrTheNodeDeparts(t *testing.T) {
	h := newHistoryOf(t, siblingSchema)
	first := h.register("a", "1")
	h.must(siblingFaultsCommand("a/1", 2))
	want := h.node("a/1").SiblingFaults
	h.lose(first)
	second := h.register("a", "1")
	h.reopen()
	if got := h.node("a/1").SiblingFaults; got == nil || !reflect.DeepEqual(got, want) {
		t.Errorf("after a reconnect and a snapshot the faults are %+v, want %+v", got, want)
	}
	h.must(siblingFaultsCommand("a/1", 0))
	if got := h.node("a/1").SiblingFaults; got != nil {
		t.Errorf("faults that were ended: %+v", got)
	}
	h.must(siblingFaultsCommand("a/1", 1))
	h.lose(second)
	h.depart("a/1", second)
	if got := h.node("a/1").SiblingFaults; got != nil {
		t.Errorf("faults of a departed node: %+v", got)
	}
	h.refuse(siblingFaultsCommand("a/1", 1), ErrStale)
}

func TestSiblingFaultsThatAreRefused(t *testing.T) {
	h := newHistoryOf(t, siblingSchema)
	h.register("a", "1")
	h.refuse(siblingFaultsCommand("a/1", MaxFaultyRoutes+1), ErrInvalid)
	h.refuse(siblingFaultsCommand("a/9", 1), ErrUnknownNode)
	old := newHistoryOf(t, flowSchema)
	old.register("a", "1")
	old.refuse(siblingFaultsCommand("a/1", 1), ErrInactiveSchema)
}
