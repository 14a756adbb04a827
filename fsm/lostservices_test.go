package fsm

import (
	"fmt"
	"slices"
	"testing"
)

func TestServiceIsLostWithItsLastNode(t *testing.T) {
	x1, x2 := appName("x", 1), appName("x", 2)
	for name, c := range map[string]struct {
		before, after func(h *history, own, other SessionName)
		lost          bool
	}{
		"the only instance": {lost: true},
		"two on one node":   {before: func(h *history, own, _ SessionName) { h.announce(own, x2) }, lost: true},
		"another service":   {after: func(h *history, _, other SessionName) { h.announce(other, appName("w", 1)) }, lost: true},
		"both nodes die": {lost: true, before: func(h *history, _, other SessionName) {
			h.announce(other, x2)
			h.depart("b/n", other)
		}},
		"another instance, which ends later": {
			before: func(h *history, _, other SessionName) { h.announce(other, x2) },
			after:  func(h *history, _, other SessionName) { h.withdraw(other, x2) },
		},
		"withdrawn":                   {before: func(h *history, own, _ SessionName) { h.withdraw(own, x1) }},
		"doubted":                     {before: func(h *history, own, _ SessionName) { h.announce(own, x1); h.withdraw(own, x1) }},
		"drained":                     {before: func(h *history, _, _ SessionName) { h.must(drainCommand("a/n", true)) }},
		"a new instance for a moment": {after: func(h *history, _, other SessionName) { h.announce(other, x2); h.withdraw(other, x2) }},
		"the node returns":            {after: func(h *history, _, _ SessionName) { h.register("a", "n") }},
		"forgotten":                   {after: func(h *history, _, _ SessionName) { h.must(forgetNodeCommand("a/n")) }},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistoryOf(t, SchemaVersion)
			own, other := h.register("a", "n"), h.register("b", "n")
			h.announce(own, x1)
			if c.before != nil {
				c.before(h, own, other)
			}
			h.depart("a/n", own)
			h.reopen()
			if c.after != nil {
				c.after(h, own, other)
			}
			var lost []string
			for node := range h.view().Nodes() {
				lost = append(lost, node.Lost.Services...)
			}
			if h.check(); !slices.Equal(lost, map[bool][]string{true: {"org/ns/x"}}[c.lost]) || h.view().lost.len() != len(lost) {
				t.Errorf("%q are lost, and the index has %d", lost, h.view().lost.len())
			}
		})
	}
}

func TestLostServicesAreBoundedAndNeedTheirSchema(t *testing.T) {
	for schema, want := range map[uint32]int{witnessSchema: 0, SchemaVersion: maxLostServices} {
		h := newHistoryOf(t, schema)
		own, other := h.register("a", "n"), h.register("b", "n")
		for i := range 100 { // Those that run elsewhere come first, and must not use up the room.
			h.announce(own, appName(fmt.Sprint("both-", i), 1), appName(fmt.Sprint("own-", i), 1))
			h.announce(other, appName(fmt.Sprint("both-", i), 2))
		}
		if h.depart("a/n", own); len(h.node("a/n").Lost.Services) != want {
			t.Errorf("under schema %d: %v", schema, h.node("a/n").Lost)
		}
	}
}

func TestNewInstanceEndsOnlyTheLossOfItsService(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	own, other := h.register("a", "n"), h.register("b", "n")
	h.announce(own, appName("x", 1), appName("y", 1))
	h.depart("a/n", own)
	h.announce(other, appName("x", 2))
	if lost := h.node("a/n").Lost.Services; !slices.Equal(lost, []string{"org/ns/y"}) {
		t.Errorf("%q are lost", lost)
	}
}

func TestUnverifiedWithdrawalOfAConnectedNodePreventsALoss(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	own, other := h.register("a", "n"), h.register("b", "n")
	h.announce(own, appName("x", 1))
	h.announce(other, appName("x", 2))
	h.announce(other, appName("x", 2))
	h.withdraw(other, appName("x", 2))
	h.depart("a/n", own)
	if lost := h.node("a/n").Lost.Services; len(lost) > 0 {
		t.Errorf("%q are lost", lost)
	}
}
