//go:build disks

package disks_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/disks/internal/judge"
)

const (
	pollPeriod = 50 * time.Millisecond
	// callTimeout bounds a call that is repeated until it succeeds.
	callTimeout = 3 * time.Second
)

// trial is one run of a case. Only the case's own goroutine uses it.
type trial struct {
	t      *testing.T
	runner *runner
	lane   *lane
	random *rand.Rand
	folder string // has the disks, and stays after a failure
	image  *image // nil if the case begins with empty disks
	power  *power

	cp1, cp2, cp3 *machine
	cp4           *machine // the newcomer
	machines      []*machine

	clusterID     string // that of the image
	history       *judge.History
	changeCount   int
	changeTimeout time.Duration // bounds one call for a change

	// The fields below are for the report.
	kind, outcome string
	notes         []string
	failure       string
	cutAtCall     int
}

func newTrial(t *testing.T, r *runner, l *lane, random *rand.Rand) *trial {
	t.Helper()
	x := &trial{t: t, runner: r, lane: l, random: random, outcome: "all serve", power: newPower(t), changeTimeout: callTimeout}
	x.beginHistory(nil)
	var err error
	x.folder, err = os.MkdirTemp("", "slim-cp-disks-") //nolint:usetesting // a test's own directory is removed after a failure too
	x.must(err)
	t.Cleanup(x.keepOrRemoveFolder)
	for _, member := range l.members {
		x.machines = append(x.machines, x.newMachine(member))
	}
	x.cp1, x.cp2, x.cp3, x.cp4 = x.machines[0], x.machines[1], x.machines[2], x.machines[3]
	return x
}

// keepOrRemoveFolder runs after all processes have ended. After a failure it adds their output to the folder.
func (x *trial) keepOrRemoveFolder() {
	x.power.close()
	if !x.t.Failed() {
		x.must(os.RemoveAll(x.folder))
		return
	}
	for _, m := range x.machines {
		for i, run := range m.runs {
			path := filepath.Join(x.folder, fmt.Sprintf("%s.%d.log", m.name, i+1))
			x.must(os.WriteFile(path, []byte(strings.Join(outputOf(run), "\n")+"\n"), 0o600))
		}
	}
}

// founders returns the replicas that an image has.
func (x *trial) founders() []*machine { return []*machine{x.cp1, x.cp2, x.cp3} }

// running returns the replicas whose processes run.
func (x *trial) running() []*machine {
	return slices.DeleteFunc(slices.Clone(x.machines), func(m *machine) bool { return !m.runsNow() })
}

// beginHistory starts the history at a state. The names of later changes differ from all in it.
func (x *trial) beginHistory(state []string) {
	x.history = judge.NewHistory(state)
	if len(state) > 0 {
		x.changeCount = 100
	}
}

// note records what the case does, for the report of a failure.
func (x *trial) note(format string, args ...any) {
	x.notes = append(x.notes, fmt.Sprintf(format, args...))
}

func (x *trial) fail(format string, args ...any) {
	x.t.Helper()
	x.failure = fmt.Sprintf(format, args...)
	x.t.Fatal(x.failure)
}

// skip ends a case that this machine cannot run. The summary counts it with its reason.
func (x *trial) skip(reason error) {
	x.outcome = "skipped: " + reason.Error()
	x.t.Skip(reason)
}

func (x *trial) must(err error) {
	x.t.Helper()
	if err != nil {
		x.fail("the test itself has failed: %v", err)
	}
}

// poll waits until a condition returns nil, and judges each replica that stops meanwhile. It returns false
// if the context ends first, as it does when the power is cut.
func (x *trial) poll(ctx context.Context, what string, condition func() error) bool {
	x.t.Helper()
	return x.pollFor(ctx, *patience, what, condition)
}

func (x *trial) pollFor(ctx context.Context, within time.Duration, what string, condition func() error) bool {
	x.t.Helper()
	deadline := time.Now().Add(within)
	for ctx.Err() == nil {
		x.supervise()
		err := condition()
		if err == nil {
			return true
		}
		if time.Now().After(deadline) && ctx.Err() == nil {
			x.fail("not within %v: %s: %v", within.Round(time.Second), what, err)
		}
		select {
		case <-time.After(pollPeriod):
		case <-ctx.Done():
		}
	}
	return false
}

// watch judges the replicas for a time in which something must not happen, or until done returns true.
func (x *trial) watch(period time.Duration, done func() bool) {
	ctx, cancel := context.WithTimeout(x.t.Context(), period)
	defer cancel()
	x.pollFor(ctx, period+*patience, "the time passes", func() error { return unless(done(), "not yet") })
}

// unless returns an error with a text, unless a condition holds.
func unless(condition bool, otherwise string) error {
	if condition {
		return nil
	}
	return errors.New(otherwise)
}

// pick returns a random element.
func pick[T any](random *rand.Rand, list ...T) T { return list[position(random, len(list))] }

// position returns a number below a length. A seed gives about the same place in a file that is a little
// longer in another run, which rand.IntN does not promise.
func position(random *rand.Rand, length int) int { return int(random.Float64() * float64(length)) }
