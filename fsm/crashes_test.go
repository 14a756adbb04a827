package fsm

import (
	"slices"
	"testing"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func failedCommand(id string, name SessionName) *slimcppb.Command {
	command := goneCommand(id, name)
	command.GetSessionLost().NodeFailed = true
	return command
}

func TestCrashTakesAServiceBeyondTheReturnOfItsNode(t *testing.T) {
	x, y := appName("x", 1), appName("y", 1)
	type steps = []func(*history)
	var (
		start    = func(h *history) { h.registerWithSidecar("a", "n", false) }
		resume   = func(h *history) { h.registerWithSidecar("a", "n", true) }
		stop     = func(h *history) { h.must(goneCommand("a/n", h.commandSession("a/n"))) }
		crash    = func(h *history) { h.must(failedCommand("a/n", h.commandSession("a/n"))) }
		vanish   = func(h *history) { h.lose(h.commandSession("a/n")) }
		depart   = func(h *history) { h.must(departCommand("a/n", h.node("a/n").LastSession.Name)) }
		audit    = func(h *history) { h.audit("a/n", &slimcppb.Audit{Absent: []*slimcppb.Name{x.Proto()}}) }
		announce = func(h *history) { h.announce(h.commandSession("a/n"), appName("x", 2)) }
		wait     = func(h *history) { h.clock = h.clock.Add(8 * time.Minute) }
		drain    = func(h *history) { h.must(drainCommand("a/n", true)) }
		restore  = func(h *history) { h.restore(snapshotBytes(t, h.store)) }
		// The next session opens before the last has ended.
		overtake = func(h *history) { old := h.commandSession("a/n"); start(h); h.lose(old) }
		// The sidecar repeats in the registration that the last stop was clean.
		startClean = func(h *history) {
			command := registerCommand(h.sessionName(), "a", "n", "a-n.test:1")
			command.GetRegisterNode().Held, command.GetRegisterNode().FollowsCleanStop = true, true
			h.must(command)
		}
		lateNote = func(h *history) { old := h.commandSession("a/n"); startClean(h); h.must(goneCommand("a/n", old)) }
		// These are of a node without a sidecar.
		bare   = func(h *history) { h.register("a", "n") }
		replay = func(h *history) {
			session, changes := h.commandSession("a/n"), announcing(y)
			changes[0].Replay = true
			h.must(announceCommand(session, h.nextSequence(session), changes...))
		}
		replicaDies = func(h *history) {
			command := lostCommand(h.commandSession("a/n"))
			command.GetSessionLost().Reason = slimcppb.LossReason_LOSS_REASON_UNREACHABLE
			h.must(command)
		}
	)
	for name, c := range map[string]struct {
		first func(*history)
		steps
		lost bool
	}{
		"it departs":                            {start, steps{crash, depart, start}, true},
		"it restarts at once":                   {start, steps{crash, start, audit}, true},
		"it loses power":                        {start, steps{vanish, depart, start}, true},
		"it is back before it is missed":        {start, steps{overtake, audit}, true},
		"its sidecar reconnects meanwhile":      {start, steps{crash, start, vanish, resume, audit}, true},
		"a clean restart follows":               {start, steps{crash, start, audit, stop, depart, start}, true},
		"a clean restart precedes the audit":    {start, steps{crash, start, stop, start, audit}, true},
		"a clean stop precedes the audit":       {start, steps{crash, start, stop, depart, start}, true},
		"it is down for long":                   {start, steps{crash, depart, wait, wait, start, wait}, true},
		"it keeps crashing":                     {start, steps{crash, start, audit, wait, crash, start, wait}, true},
		"it has run for long":                   {start, steps{crash, start, audit, wait, wait}, false},
		"a clean restart renews nothing":        {start, steps{crash, start, audit, wait, stop, start, wait}, false},
		"it crashes long after":                 {start, steps{crash, start, audit, wait, wait, crash, start}, false},
		"it loses power long after":             {start, steps{crash, start, audit, wait, wait, overtake}, false},
		"the service returns":                   {start, steps{crash, depart, start, announce}, false},
		"it is stopped":                         {start, steps{stop, depart, start}, false},
		"it crashes soon after a clean restart": {start, steps{stop, start, audit, crash, start}, false},
		"it departs soon after a clean restart": {start, steps{stop, depart, start, crash, depart, start}, false},
		"it loses power after a clean restart":  {start, steps{stop, start, audit, overtake}, false},
		"it is restarted":                       {start, steps{stop, start, audit}, false},
		"the news of its stop is late":          {start, steps{lateNote, audit}, false},
		"no replica hears of its stop":          {start, steps{vanish, depart, startClean}, false},
		"no replica hears of its restart":       {start, steps{vanish, startClean, audit}, false},
		"an unheard stop follows a crash":       {start, steps{crash, depart, start, vanish, depart, startClean}, true},
		"its sidecar reconnects":                {start, steps{vanish, resume, audit}, false},
		"it is stopped after a reconnect":       {start, steps{vanish, resume, stop, start, audit}, false},
		"it is drained":                         {start, steps{drain, crash, depart, start}, false},
		"the state is restored":                 {start, steps{crash, start, audit, restore, resume}, false},
		"without a sidecar, it restarts":        {bare, steps{vanish, bare, audit}, true},
		"without a sidecar, it departs":         {bare, steps{vanish, depart, bare}, true},
		"without a sidecar, it reconnects":      {bare, steps{vanish, bare, replay, audit}, false},
		"without a sidecar, its replica fails":  {bare, steps{replicaDies, bare, audit}, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(t)
			c.first(h)
			h.announce(h.commandSession("a/n"), x, y)
			for _, step := range c.steps {
				step(h)
				h.check()
				h.reopen()
			}
			if lost := h.node("a/n").AllLostServices(h.clock); slices.Contains(lost, "org/ns/x") != c.lost {
				t.Errorf("%q are lost", lost)
			}
		})
	}
}

func TestLateNewsOfACleanStopExcusesNoLaterCrash(t *testing.T) {
	h, x := newHistory(t), appName("x", 1)
	stopped := h.registerWithSidecar("a", "n", false)
	h.must(goneCommand("a/n", stopped))
	crashed := h.registerWithSidecar("a", "n", false)
	h.announce(crashed, x)
	h.must(failedCommand("a/n", crashed))
	h.must(goneCommand("a/n", stopped))
	h.registerWithSidecar("a", "n", false)
	h.audit("a/n", &slimcppb.Audit{Absent: []*slimcppb.Name{x.Proto()}})
	if lost := h.node("a/n").AllLostServices(h.clock); !slices.Contains(lost, "org/ns/x") {
		t.Errorf("%q are lost", lost)
	}
}

func TestServicesAreUnconfirmedBetweenACrashAndTheAudit(t *testing.T) {
	h := newHistory(t)
	own := h.registerWithSidecar("a", "n", false)
	h.announce(own, appName("back", 1), appName("elsewhere", 1), appName("gone", 1), appName("renewed", 1))
	h.announce(h.register("b", "n"), appName("elsewhere", 2))
	h.must(failedCommand("a/n", own))
	h.announce(h.registerWithSidecar("a", "n", false), appName("back", 1), appName("renewed", 2))
	for after, want := range map[time.Duration][]string{0: {"org/ns/gone"}, auditPeriod: nil} {
		if got := h.view().UnconfirmedServices(h.node("a/n"), h.clock.Add(after)).Services; !slices.Equal(got, want) {
			t.Errorf("after %v, %q are unconfirmed", after, got)
		}
	}
}

func TestCrashIsNotRecordedUnderAnOlderSchema(t *testing.T) {
	h := newHistoryOf(t, crashSchema-1)
	own := h.registerWithSidecar("a", "n", false)
	h.announce(own, appName("x", 1))
	h.must(failedCommand("a/n", own))
	h.must(departCommand("a/n", own))
	failed := h.node("a/n").LastSession.Failed
	h.registerWithSidecar("a", "n", false)
	h.registerWithSidecar("a", "n", false)
	if crash := h.node("a/n").Crash; failed || crash.proto() != nil {
		t.Errorf("the session has failed: %t; the record is %+v", failed, crash)
	}
}
