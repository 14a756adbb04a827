//go:build disks

package disks_test

import (
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

// bulkyLanes is how many lanes run the cases with a large log, since that image takes long to prepare.
const bulkyLanes = 2

// testCase is a fault, and what follows it.
type testCase struct {
	name string
	run  func(*trial)
	// step is the step whose number of calls the case must know, or nil.
	step  *step
	bulky bool // true if it uses the image with a large log
}

// runner runs cases side by side, and counts their outcomes.
type runner struct {
	t     *testing.T
	seed  uint64
	flags string // those with which "make disks" repeats the run
	lanes []*lane

	mu       sync.Mutex
	calls    map[*step]int // how many calls each step makes if nothing interrupts it
	outcomes map[string]int
	failures []string
}

func newRunner(t *testing.T, seed uint64, flags string) *runner {
	t.Helper()
	syncs.Require(t)
	r := &runner{t: t, seed: seed, flags: flags, calls: map[*step]int{}, outcomes: map[string]int{}}
	if *folder != "" {
		r.flags += " -disks.binaries " + *folder
	}
	for range max(1, *lanes) {
		r.lanes = append(r.lanes, newLane(t))
	}
	return r
}

// randomFor returns a generator that depends only on the seed and a name, so that a case can run alone.
func (r *runner) randomFor(name string) *rand.Rand {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(name))
	return rand.New(rand.NewPCG(r.seed, hash.Sum64()))
}

// run runs the chosen cases, and adds their outcomes to the summary. First it runs each of their steps to its end, to count
// the calls at which the power can be cut.
func (r *runner) run(cases []testCase) {
	pattern, err := regexp.Compile("^(" + *only + ")$")
	if err != nil {
		r.t.Fatal("-disks.case:", err)
	}
	unwanted := func(c testCase) bool { return *only != "" && !pattern.MatchString(c.name) }
	var counts []testCase
	for i, s := range steps {
		count := testCase{name: fmt.Sprint("end-", i+1), run: countCalls(s), bulky: s.bulky}
		needed := slices.ContainsFunc(cases, func(c testCase) bool { return c.step == s && !unwanted(c) })
		if needed && *cutCall == 0 || *only != "" && !unwanted(count) {
			counts = append(counts, count)
		}
	}
	if cases = slices.DeleteFunc(cases, unwanted); len(cases)+len(counts) == 0 {
		r.t.Fatalf("no case is named %q", *only)
	}
	r.runInLanes(counts)
	r.runInLanes(cases)

	fmt.Fprintf(&summary, "seed %d: %d of %d cases failed\n", r.seed, len(r.failures), len(cases)+len(counts))
	for _, outcome := range slices.Sorted(maps.Keys(r.outcomes)) {
		fmt.Fprintf(&summary, "%5d  %s\n", r.outcomes[outcome], outcome)
	}
	for _, report := range r.failures {
		fmt.Fprintln(&summary, report)
	}
}

func (r *runner) runInLanes(cases []testCase) {
	bulkyCases, otherCases := make(chan testCase, len(cases)), make(chan testCase, len(cases))
	for _, c := range cases {
		if c.bulky {
			bulkyCases <- c
		} else {
			otherCases <- c
		}
	}
	close(bulkyCases)
	close(otherCases)
	var running sync.WaitGroup
	for i, l := range r.lanes {
		running.Go(func() {
			if i < bulkyLanes {
				r.runInLane(l, bulkyCases)
			}
			r.runInLane(l, otherCases)
		})
	}
	running.Wait()
}

func (r *runner) runInLane(l *lane, cases <-chan testCase) {
	for c := range cases {
		r.t.Run(c.name, func(t *testing.T) {
			x := newTrial(t, r, l, r.randomFor("running "+c.name))
			defer r.record(c, x)
			c.run(x)
			x.judgeSetAside()
		})
	}
}

// record counts the outcome of a case, or says how to repeat one that has failed.
func (r *runner) record(c testCase, x *trial) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !x.t.Failed() {
		r.outcomes[x.kind+": "+x.outcome]++
		x.t.Logf("%s: %s", strings.Join(x.notes, "; "), x.outcome)
		return
	}
	flags := strings.TrimSpace(r.flags + " -disks.case " + c.name)
	if c.step != nil && x.cutAtCall > 0 {
		flags += fmt.Sprint(" -disks.call ", x.cutAtCall)
	}
	report := fmt.Sprintf("%s: %s\n    %s\n    logs and disks: %s\n    repeat it: make disks ARGS=%q",
		c.name, strings.Join(x.notes, "; "), x.failure, x.folder, flags)
	x.t.Log(report)
	r.failures = append(r.failures, report)
}

// callsOf returns how many calls a step has made when nothing interrupted it.
func (r *runner) callsOf(s *step) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.calls[s]
}

func (r *runner) setCallsOf(s *step, calls int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls[s] = calls
}
