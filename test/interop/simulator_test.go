//go:build interop

package interop_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
)

var (
	slimProgram   = flag.String("simulator.slim", "", "absolute path of upstream's program slim, to compare the simulator with")
	slimPython    = flag.String("simulator.python", "", "absolute path of a Python with slim-bindings, to compare the simulator with")
	firstSequence = flag.Uint64("simulator.seed", 1, "seed of the first random sequence")
	sequenceCount = flag.Uint64("simulator.seeds", 9, "number of random sequences")
)

const (
	// agreementWithin is how long real nodes may take for a step. A node may wait 5 s for a peer.
	agreementWithin = 7 * time.Second
	// lastAgreementFor is how long the nodes must agree after the last step. What they do late after another step
	// shows in the next.
	lastAgreementFor = 200 * time.Millisecond
	lookInterval     = 5 * time.Millisecond
	// chanceSeeds is the number of simulations of an experiment whose result is random.
	chanceSeeds = 12
)

// TestSimulator takes real nodes and those of package simulator through the same steps, and compares what a
// control plane sees after each. Nearly all tests of the reconciler rest on that agreement.
func TestSimulator(t *testing.T) {
	t.Parallel()
	for _, program := range nodePrograms() {
		if _, err := exec.LookPath(program.path); err != nil {
			t.Fatalf("no node can be started: %v", err)
		}
		program.retries = retriesOf(t, program)
		for _, e := range experiments {
			t.Run(program.title+"/"+e.title, func(t *testing.T) { e.run(t, program) })
		}
		for seed := *firstSequence; seed < *firstSequence+*sequenceCount; seed++ {
			t.Run(fmt.Sprintf("%s/seed=%d", program.title, seed), func(t *testing.T) {
				experiment{steps: strings.Join(randomSteps(seed), "; ")}.run(t, program)
			})
		}
	}
}

func nodePrograms() (programs []nodeProgram) {
	if *slimProgram != "" {
		programs = append(programs, nodeProgram{title: "slim", path: *slimProgram, args: []string{"--config"}})
	}
	if *slimPython != "" {
		programs = append(programs, bindingsOf("bindings", *slimPython))
	}
	if len(programs) > 0 {
		return programs
	}
	for text := range strings.SplitSeq(*releases, ",") {
		release, _ := strconv.Atoi(text) // The flag has passed the check in prepare.
		programs = append(programs, bindingsOf(text+".x", python(release)))
	}
	return programs
}

// retriesOf asks a real node for its release, and returns what makes a simulated node one of that release.
func retriesOf(t *testing.T, program nodeProgram) simulator.Retries {
	t.Helper()
	machines := newRealMachines(t, program)
	newSide(t, machines, []string{"b"}).take("start b")
	defer machines.stop("b")
	app := connectBareApp(t, machines.nodes["b"].endpoint(), simulator.FleetName("b", 1))
	defer app.close()
	release := make([]int, 3)
	if _, err := fmt.Sscanf(app.nodeVersion, "%d.%d.%d", &release[0], &release[1], &release[2]); err != nil {
		t.Fatalf("the node has the version %q: %v", app.nodeVersion, err)
	}
	t.Logf("%s has nodes of SLIM %s", program.title, app.nodeVersion)
	if slices.Compare(release, []int{3, 6, 1}) < 0 {
		return simulator.Retries{}
	}
	return simulator.DefaultRetries
}

// experiment is a sequence of steps, and what it is meant to show.
type experiment struct {
	title string
	// rules are those of docs/internals/protocol.md that rest on the result.
	rules string
	steps string
	// shows has facts that hold after the last step or, behind "not", that do not. They keep a row from
	// agreeing only because its steps miss the point.
	shows string
	// showsIfOlder, if it is set, replaces shows for nodes before SLIM 3.6.1.
	showsIfOlder string
	// byChance says that real nodes decide at random for each name. They must then do nothing that no seed of
	// the simulator does, and all that every seed does. The names must not all fare alike.
	byChance bool
}

func (e experiment) run(t *testing.T, program nodeProgram) {
	t.Parallel()
	steps := withStarts(strings.Split(e.steps, "; "))
	taken := 0
	defer func() {
		if !t.Failed() {
			return
		}
		t.Logf("the steps so far: %s", strings.Join(steps[:taken], "; "))
		if e.rules != "" {
			t.Logf("these rules of docs/internals/protocol.md rest on the experiment: %s", e.rules)
		}
	}()
	if program.retries == (simulator.Retries{}) {
		e.shows = cmp.Or(e.showsIfOlder, e.shows)
	}
	ids := nodesOf(steps)
	actual, simulations := newSide(t, newRealMachines(t, program), ids), []*side{newSide(t, newSimulatedMachines(t, 0, program.retries), ids)}
	for seed := uint64(1); e.byChance && seed < chanceSeeds; seed++ {
		simulations = append(simulations, newSide(t, newSimulatedMachines(t, seed, program.retries), ids))
	}
	var want expectation
	for _, step := range steps {
		taken++
		for _, simulation := range simulations {
			simulation.take(step)
		}
		actual.take(step)
		want = expectationOf(simulations)
		awaitAgreement(t, actual, want, lookInterval)
	}
	e.checkResult(t, want, awaitAgreement(t, actual, want, lastAgreementFor))
}

func (e experiment) checkResult(t *testing.T, want expectation, got facts) {
	t.Helper()
	for claim := range strings.SplitSeq(e.shows, "; ") {
		if fact, absent := strings.CutPrefix(claim, "not "); claim != "" && got[fact] == absent {
			t.Errorf("the experiment does not show %q, but:\n%s", claim, strings.Join(slices.Sorted(maps.Keys(got)), "\n"))
		}
	}
	outcomes := map[bool]int{}
	for fact := range want.possible {
		if !want.certain[fact] {
			outcomes[got[fact]]++
		}
	}
	if e.byChance && len(outcomes) < 2 {
		t.Errorf("of the facts that the simulator leaves to chance, real nodes show %d and lack %d", outcomes[true], outcomes[false])
	}
}

// expectation has the facts that every simulation shows, and those that some simulation shows.
type expectation struct{ certain, possible facts }

func expectationOf(simulations []*side) expectation {
	want := expectation{possible: facts{}}
	for _, simulation := range simulations {
		simulation.look() // After its answers, a simulated node has sent all its notices.
		found := simulation.look()
		if want.certain == nil {
			want.certain = found
		}
		maps.Copy(want.possible, found)
		maps.DeleteFunc(want.certain, func(fact string, _ bool) bool { return !found[fact] })
	}
	return want
}

func (want expectation) differences(got facts) (lines []string) {
	for fact := range want.certain {
		if !got[fact] {
			lines = append(lines, "only simulated: "+fact)
		}
	}
	for fact := range got {
		if !want.possible[fact] {
			lines = append(lines, "only real: "+fact)
		}
	}
	slices.Sort(lines)
	return lines
}

// awaitAgreement looks at the real nodes until they have shown what is expected for some time.
func awaitAgreement(t *testing.T, actual *side, want expectation, lasting time.Duration) facts {
	t.Helper()
	ticker := time.NewTicker(lookInterval)
	defer ticker.Stop()
	var since time.Time
	for deadline := time.Now().Add(agreementWithin); ; <-ticker.C {
		began := time.Now()
		got := actual.look()
		switch differences := want.differences(got); {
		case len(differences) > 0 && began.After(deadline):
			t.Fatalf("real and simulated nodes differ:\n%s", strings.Join(differences, "\n"))
		case len(differences) > 0:
			since = time.Time{}
		case since.IsZero():
			since = began
		case began.Sub(since) >= lasting:
			return got
		}
	}
}
