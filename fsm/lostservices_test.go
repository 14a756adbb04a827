package fsm

import (
	"fmt"
	"slices"
	"testing"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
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
				lost = append(lost, node.recordedLostServices()...)
			}
			if h.check(); !slices.Equal(lost, map[bool][]string{true: {"org/ns/x"}}[c.lost]) || h.view().lost.len() != len(lost) {
				t.Errorf("%q are lost, and the index has %d", lost, h.view().lost.len())
			}
		})
	}
}

func TestLostServicesAreBoundedAndNeedTheirSchema(t *testing.T) {
	for schema, want := range map[uint32]int{siblingSchema: 0, SchemaVersion: maxLostServices} {
		h := newHistoryOf(t, schema)
		own, other := h.register("a", "n"), h.register("b", "n")
		for i := range 100 { // Those that run elsewhere come first, and must not use up the room.
			h.announce(own, appName(fmt.Sprint("both-", i), 1), appName(fmt.Sprint("own-", i), 1))
			h.announce(other, appName(fmt.Sprint("both-", i), 2))
		}
		if h.depart("a/n", own); len(h.node("a/n").recordedLostServices()) != want {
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
	if lost := h.node("a/n").recordedLostServices(); !slices.Equal(lost, []string{"org/ns/y"}) {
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
	if lost := h.node("a/n").recordedLostServices(); len(lost) > 0 {
		t.Errorf("%q are lost", lost)
	}
}

// Before crashSchema, a crash counts as a clean stop does since.
func TestLostServiceOutlastsAShortRunOfItsNode(t *testing.T) {
	x1, x2 := appName("x", 1), appName("x", 2)
	type steps = []func(*history)
	var (
		start    = func(h *history) { h.register("a", "n") }
		crash    = func(h *history) { h.lose(h.commandSession("a/n")) }
		depart   = func(h *history) { h.must(departCommand("a/n", h.node("a/n").LastSession.Name)) }
		wait     = func(h *history) { h.clock = h.clock.Add(returnPeriod) }
		work     = func(h *history) { h.clock = h.clock.Add(100 * time.Second) }
		drain    = func(h *history) { h.must(drainCommand("a/n", true)) }
		audit    = func(h *history) { h.audit("a/n", &slimcppb.Audit{Absent: []*slimcppb.Name{x1.Proto()}}) }
		announce = func(h *history) { h.announce(h.commandSession("a/n"), x2) }
		withdraw = func(h *history) { h.withdraw(h.commandSession("a/n"), x2) }
		doubt    = func(h *history) { h.announce(h.commandSession("a/n"), x1); h.withdraw(h.commandSession("a/n"), x1) }
		auditTwo = func(h *history) { h.audit("a/n", &slimcppb.Audit{Absent: []*slimcppb.Name{x1.Proto(), x2.Proto()}}) }
		resume   = func(h *history) { h.registerWithSidecar("a", "n", true) }
		other    = func(h *history) { h.announce(h.register("b", "n"), x2) }
		restore  = func(h *history) { h.restore(snapshotBytes(t, h.store)) }
		// The replica of the node's session has died, so the next session opens before that one ends.
		overtake = func(h *history) { old := h.commandSession("a/n"); start(h); h.lose(old) }
	)
	for name, c := range map[string]struct {
		steps
		lost bool
	}{
		"it departs twice":                 {steps{crash, depart, start, crash, depart}, true},
		"it departs, and then is down":     {steps{crash, depart, start, crash}, true},
		"it never departs":                 {steps{crash, start, audit, crash, start, crash}, true},
		"it departs after a restart":       {steps{crash, start, audit, crash, wait, depart}, true},
		"it is down for long":              {steps{crash, depart, wait, start, crash, wait, start, crash}, true},
		"a session overtakes another":      {steps{crash, depart, start, overtake, crash}, true},
		"it has run for 100 s":             {steps{crash, depart, start, work, crash}, true},
		"it departs after a long run":      {steps{wait, crash, depart}, true},
		"it is restored as departed":       {steps{crash, depart, restore}, true},
		"it had two instances":             {steps{announce, crash, start, auditTwo, crash}, true},
		"one of two was withdrawn":         {steps{announce, announce, withdraw, crash, start, auditTwo, crash}, true},
		"its sidecar continues":            {steps{crash, resume, audit, crash}, false},
		"it is connected":                  {steps{crash, depart, start}, false},
		"it has run for long":              {steps{crash, depart, start, wait, crash}, false},
		"it has run for long, and departs": {steps{crash, depart, start, wait, crash, depart}, false},
		"an earlier run was long":          {steps{crash, depart, start, wait, crash, start, crash}, false},
		"a long session is overtaken":      {steps{crash, depart, start, wait, overtake, crash}, false},
		"the service has returned":         {steps{crash, start, audit, announce, withdraw, crash}, false},
		"a new instance came first":        {steps{crash, start, announce, audit, withdraw, crash}, false},
		"it runs elsewhere":                {steps{other, crash, start, audit, crash}, false},
		"it ended without a restart":       {steps{audit, crash}, false},
		"it was withdrawn before":          {steps{doubt, crash, start, audit, crash}, false},
		"the node is drained":              {steps{drain, crash, start, audit, crash}, false},
		"the state is restored":            {steps{crash, depart, start, restore}, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistoryOf(t, crashLoopSchema)
			h.announce(h.register("a", "n"), x1)
			for _, step := range c.steps {
				step(h)
				h.check() // A reopened store has new indexes.
				h.reopen()
			}
			if lost := h.node("a/n").LostWhileDown().Services; !slices.Equal(lost, map[bool][]string{true: {"org/ns/x"}}[c.lost]) {
				t.Errorf("%q are lost", lost)
			}
		})
	}
}

// The time decides when a lost service is only a warning, so a crash loop must not renew it.
func TestCrashLoopKeepsTheTimeOfALoss(t *testing.T) {
	h := newHistory(t)
	own := h.register("a", "n")
	h.announce(own, appName("x", 1))
	h.depart("a/n", own)
	first := h.clock
	h.depart("a/n", h.register("a", "n"))
	if at := h.node("a/n").LostInCrash(h.clock).At; !at.Equal(first) {
		t.Errorf("the service was lost at %v, want %v", at, first)
	}
}

func TestRestartEndsEveryLossUnderAnOlderSchema(t *testing.T) {
	h := newHistoryOf(t, crashLoopSchema-1)
	x, y := appName("x", 1), appName("y", 1)
	own := h.register("a", "n")
	h.announce(own, x)
	h.depart("a/n", own)
	own = h.register("a", "n")
	h.announce(own, y)
	h.lose(own)
	h.register("a", "n")
	h.audit("a/n", &slimcppb.Audit{Absent: []*slimcppb.Name{y.Proto()}})
	if h.check(); len(h.node("a/n").Lost.Services) > 0 {
		t.Errorf("%v are lost", h.node("a/n").Lost)
	}
}

func TestAuditsAfterARestartAddToTheLostServicesUpToTheLimit(t *testing.T) {
	h := newHistory(t)
	own := h.register("a", "n")
	names, last := manyNames(0, maxLostServices+1), appName("last", 1)
	h.announce(own, append(names, last)...)
	h.lose(own)
	own = h.register("a", "n")
	for _, name := range names {
		h.audit("a/n", &slimcppb.Audit{Absent: []*slimcppb.Name{name.Proto()}})
	}
	equal(t, "indexed services", h.view().lost.len(), maxLostServices)
	h.depart("a/n", own)
	h.check()
	equal(t, "lost services", len(h.node("a/n").AllLostServices(h.clock)), maxLostServices)
}

func TestLateAuditFindsNoLostService(t *testing.T) {
	h := newHistoryOf(t, crashLoopSchema)
	own, x := h.register("a", "n"), appName("x", 1)
	h.announce(own, x)
	h.lose(own)
	h.register("a", "n")
	h.clock = h.clock.Add(returnPeriod)
	h.audit("a/n", &slimcppb.Audit{Absent: []*slimcppb.Name{x.Proto()}})
	equal(t, "lost services", len(h.node("a/n").Lost.Services), 0)
}

func TestOnlySomeNodesAreValidWithLostServices(t *testing.T) {
	for _, c := range []struct {
		schema uint32
		state  NodeState
		valid  bool
	}{
		{crashLoopSchema, NodePresent, true},
		{crashLoopSchema, NodeLeaving, false},
		{crashLoopSchema - 1, NodePresent, false},
	} {
		v := &validator{tables: &newHistoryOf(t, c.schema).view().tables}
		v.validateLostServices(&Node{ID: "a/n", State: c.state, Lost: LostServices{Services: []string{"org/ns/x"}}})
		if valid := len(v.problems) == 0; valid != c.valid {
			t.Errorf("schema %d, state %d: the problems are %v", c.schema, c.state, v.problems)
		}
	}
}
