//go:build disks

package disks_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/test/disks/internal/judge"
	"github.com/slim-cp/slim-cp/test/disks/internal/volatile"
	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

// cut is a loss of power during a step. A step's calls are the syncs, renames and removals of the one
// replica that it watches.
type cut struct {
	step  *step
	all   bool // all machines lose their power, and not only the watched one
	model volatile.Model
	// call is the number of the call at which the power goes. If it is 0, or the step makes fewer calls,
	// the power goes when the step is done.
	call int
	// failsSync is true if one of the last syncs before that call fails.
	failsSync bool
	// aim decides in place of call, unless it is nil.
	aim func(*power, *machine, syncs.Call) fate
	// counted is told how many calls the step has made, unless it is nil.
	counted func(calls int)
}

func drawCut(name string, random *rand.Rand) testCase {
	if random.IntN(8) == 0 {
		return testCase{name: name, run: pick(random, failSyncAlone, failSyncInCluster)}
	}
	c := cut{step: pick(random, steps...), all: random.IntN(2) == 0, model: pick(random, volatile.Models...), failsSync: random.IntN(8) == 0}
	share := random.Float64()
	return testCase{name: name, step: c.step, bulky: c.step.bulky, run: func(x *trial) {
		c.call = cmp.Or(*cutCall, 1+int(share*float64(x.runner.callsOf(c.step)+1)))
		x.cutAtCall = c.call
		c.run(x)
	}}
}

// countCalls returns a case that cuts the power after a step, and records how many calls the step has made.
func countCalls(s *step) func(*trial) {
	return func(x *trial) {
		cut{step: s, all: true, model: volatile.POSIX, counted: func(calls int) { x.runner.setCallsOf(s, calls) }}.run(x)
	}
}

func (c cut) run(x *trial) {
	x.kind = "cut in " + c.step.name
	x.note("%s", x.kind)
	c.step.run(x, c)
}

// affected returns the machines that lose their power.
func (c cut) affected(x *trial, watched *machine) []*machine {
	if c.all {
		return x.machines
	}
	return []*machine{watched}
}

// during runs a step until the power goes, and leaves on the disks what the model keeps. The step's context
// ends with the power. It returns the replicas that were started before, and are down now.
func (c cut) during(x *trial, watched *machine, step func(context.Context)) (down []*machine) {
	ctx, cancel := context.WithCancel(x.t.Context())
	defer cancel()
	o := &outage{watched: watched, affected: c.affected(x, watched), cancel: cancel}
	// A replica may stop after a failed sync. The longer distance then reaches beyond its next start.
	failFrom := c.call - 1 - x.random.IntN(pick(x.random, 4, 16))
	if c.failsSync {
		watched.harm = max(watched.harm, judge.Interrupted)
	}
	calls, failed, moment := 0, "", "after the step"
	o.decide = func(m *machine, call syncs.Call) (decided fate) {
		if filepath.Base(call.Path) == committedName || calls == 0 && c.step != nil && !strings.Contains(call.Path, c.step.beginsAt) {
			return proceed // A timer syncs the file "committed", so counting it would move the other calls.
		}
		switch calls++; {
		case c.aim != nil:
			decided = c.aim(x.power, m, call)
		case calls == c.call:
			decided = cutPower
		case c.failsSync && failed == "" && calls >= failFrom && call.Kind == syncs.Sync:
			decided = failSync
		}
		text := fmt.Sprintf("call %d of %s (%v of %s)", calls, m.name, call.Kind, strings.TrimPrefix(call.Path, m.folder+"/"))
		switch decided {
		case failSync:
			failed = text + " fails, "
		case cutPower:
			moment = "at " + text
		}
		return decided
	}
	x.power.arm(o)
	func() {
		defer func() { // also after a failure, for its report
			x.power.cut()
			who := map[bool]string{true: "all machines", false: watched.name}[c.all]
			x.note("%sthe power of %s goes %s %s, model %s", failed, who, moment, time.Now().Format("at 15:04:05.000"), c.model)
		}()
		step(ctx)
	}()
	if c.counted != nil {
		x.note("it has made %d calls", calls)
		c.counted(calls)
	}

	for _, m := range o.affected {
		if m.started {
			if code := m.Wait(x.t, *patience); code >= 0 { // It had stopped by itself before.
				x.verdictOn(m, judge.Replica{Ended: true, ExitCode: code})
			}
			m.started, down = false, append(down, m)
		}
		x.must(x.power.switchOn(m, c.model, x.runner.randomFor(x.t.Name())))
	}
	return down
}
