//go:build drills

package drills_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var (
	firstSeed  = flag.Uint64("nemesis.seed", 0, "first seed; 0: a new one")
	seedCount  = flag.Uint64("nemesis.seeds", 1, "number of seeds, counted from the first")
	sideBySide = flag.Int("nemesis.parallel", 4, "seeds that run side by side")
	earlier    = flag.String("nemesis.before", "", "absolute path of a folder with an earlier slim-cp: it forms every third cluster, which then has an upgrade to finalize")
)

const (
	seedTime     = 5 * time.Minute
	stepsPerSeed = 10
	maxNodes     = 8
	// shortSweep brings ten sweeps, the bound for a cut between siblings, within the time of a seed.
	shortSweep = 3 * time.Second
)

// nemesis is one seed: a lab, and what the steps have done to it. Its choices depend only on the
// seed and on earlier choices, so a seed repeats its steps, though not their exact timing.
type nemesis struct {
	*lab
	scenario scenario
	random   *rand.Rand
	began    time.Time
	story    []string

	groups   []string
	segments map[string][]string // the linked pairs of groups, such as "ab"
	rule     rule
	services map[*machine]*process.Process // instances of the service
	isolated map[*machine]bool             // nodes that cannot reach slim-cp
	earlier  map[*process.Process]bool     // replicas of an earlier version
	// lostSidecar holds the nodes whose sidecar has been killed.
	lostSidecar map[*process.Process]bool
	// unheard holds the nodes that may have departed without a record of their services.
	unheard map[*process.Process]bool
	// drainedHubs holds the hubs that an operator has drained.
	drainedHubs map[*machine]bool
	// lasting holds the faults that have not ended, the oldest first.
	lasting []fault
	rounds  int // of questions

	habits   *rand.Rand      // draws what the applications do
	channels []*channel      // those that are open during the faults
	opened   int             // channels so far
	visited  map[*crowd]bool // those with a stream of clients
}

type fault struct {
	name string
	mend func()
	// hidden is true for a cut between pods without a keepalive, which docs/faults.md describes.
	hidden bool
}

// scenario is a kind of fleet, and what may happen to it.
type scenario struct {
	stream uint64                 // with the seed, it starts the generator of the fleet and the steps
	fleet  func(*nemesis) variant // also sets the groups
	link   func(*nemesis)         // makes the first topology
	steps  []step
}

func TestNemesis(t *testing.T) {
	runSeeds(t, scenario{fleet: (*nemesis).drawFleet, link: func(n *nemesis) { n.reshape() }, steps: steps})
}

func runSeeds(t *testing.T, kind scenario) {
	if *seedCount < 1 || *sideBySide < 1 {
		t.Fatal("-nemesis.seeds and -nemesis.parallel must be at least 1")
	}
	prepare(t)
	first := cmp.Or(*firstSeed, 1+rand.Uint64N(1e9))
	var running errgroup.Group
	running.SetLimit(*sideBySide)
	for i := range *seedCount {
		running.Go(func() error {
			t.Run(fmt.Sprint("seed=", first+i), func(t *testing.T) { runSeed(t, kind, first+i) })
			return nil
		})
	}
	must.Succeed(t, running.Wait())
}

func runSeed(t *testing.T, kind scenario, seed uint64) {
	n := &nemesis{
		scenario: kind, drainedHubs: map[*machine]bool{},
		random: rand.New(rand.NewPCG(seed, kind.stream)), segments: map[string][]string{}, lostSidecar: map[*process.Process]bool{},
		unheard: map[*process.Process]bool{},
		habits:  rand.New(rand.NewPCG(seed, 1)), visited: map[*crowd]bool{},
		services: map[*machine]*process.Process{}, isolated: map[*machine]bool{}, earlier: map[*process.Process]bool{},
	}
	n.lab = newLab(t, kind.fleet(n))
	t.Cleanup(func() { // This comes after the last lines of the programs.
		story := strings.Join(n.story, "\n")
		n.keep("steps.txt", story+"\n")
		t.Log("\n" + story)
		if t.Failed() {
			t.Logf("The logs are in %s. To repeat it: make nemesis ARGS='-test.run ^%s$$ -nemesis.seed %d -nemesis.before=%s -drills.python=%s'",
				n.kept(), path.Dir(t.Name()), seed, *earlier, python)
		}
	})
	if seed%3 == 0 {
		n.origin = process.Binaries(*earlier)
	}
	if seed%3 == 2 {
		n.transport, n.sidecars = mutual, strings.Join(n.groups, "")
	}
	n.drawReleases(seed)
	n.setUp()
	n.calmRound()
	for range stepsPerSeed {
		n.stir()
		n.step()
		// Most steps come while the last one is still being repaired.
		n.pause(pick(n, []time.Duration{0, s / 2, 2 * s, 4 * s, 12 * s}))
	}
	n.stopClients()
	n.judge()
}

// drawFleet returns three to five groups of one to three nodes.
func (n *nemesis) drawFleet() variant {
	n.groups = strings.Split("abcde"[:3+n.random.IntN(3)], "")
	v := variant{transport: pick(n, []transport{plain, secure}), profile: standard}
	nodesLeft := maxNodes - len(n.groups)
	for _, i := range n.random.Perm(len(n.groups)) {
		group, siblings := n.groups[i], min(nodesLeft, pick(n, []int{0, 1, 2, 2}))
		nodesLeft -= siblings
		for number := range 1 + siblings {
			v.fleet += fmt.Sprintf("%s%d@%d ", group, number+1, 1+n.random.IntN(3))
		}
		if siblings > 0 && v.pods == "" && n.chance(3) {
			v.pods, v.podsPing = group, n.chance(2)
		}
	}
	if n.chance(2) {
		v.diallers = pick(n, n.groups)
	}
	if n.chance(2) {
		v.sweep = shortSweep
	}
	if !n.chance(4) {
		v.sidecars = strings.Join(where(n.groups, func(string) bool { return !n.chance(3) }), "")
	}
	return v
}

// drawReleases leaves some nodes of every second seed on the installed bindings, if -drills.python names
// others. Its generator is its own, so that a seed has the same steps with either.
func (n *nemesis) drawReleases(seed uint64) {
	if python == installedPython || seed%2 == 0 {
		return
	}
	random := rand.New(rand.NewPCG(seed, 3))
	for word := range strings.FieldsSeq(n.fleet) {
		if name, _, _ := strings.Cut(word, "@"); random.IntN(2) == 0 {
			n.installedNodes = append(n.installedNodes, name)
		}
	}
}

func (n *nemesis) setUp() {
	starting <- struct{}{}
	defer func() { <-starting }()
	n.began = time.Now()
	n.note("nodes %s; %s links; only dials: %q; sidecars: %q; pods: %q, with a keepalive: %v; sweeps every %v",
		strings.TrimSpace(n.fleet), n.transport, n.diallers, n.sidecars, n.pods, n.podsPing, cmp.Or(n.sweep, time.Minute))
	if len(n.installedNodes) > 0 {
		n.note("these nodes have the installed bindings: %v", n.installedNodes)
	}
	n.startReplicas()
	if n.origin != "" {
		n.note("the replicas are of an earlier version, each until it restarts")
		for _, r := range n.replicas {
			r.args[0], n.earlier[r.Process] = binaries.Path("slim-cp"), true
		}
	}
	n.scenario.link(n)
	n.addNodes()
	n.boot(n.nodes...)
	n.toggleService()
	n.toggleService()
	n.operate("status", "--wait", "--strict=false") // A random fleet may have paths that are too long.
}

// boot starts nodes, each with a crowd and an application that has the node's name.
func (n *nemesis) boot(nodes ...*machine) {
	n.startNodes(nodes...)
	n.startCrowds(nodes...)
	for _, m := range nodes {
		if m.group() == n.pods && m.app != nil { // The first slice has all pods.
			n.slice.set(m, true)
		}
		m.app = n.startApp(m, m.name)
	}
	for _, m := range nodes {
		m.app.WaitStdout(n.t, "ready", setupTime)
		n.unheard[m.Process] = n.isolated[m] || len(running(n.replicas)) < len(n.replicas)
	}
}

// operate repeats an operator's command until a replica has carried it out.
func (n *nemesis) operate(args ...string) {
	var out string
	if !poll(setupTime, func() bool {
		return slices.ContainsFunc(running(n.replicas), func(r *machine) bool {
			var err error
			out, err = n.ask(r, args...)
			return err == nil
		})
	}) {
		n.t.Fatalf("slim-cp %v: %s", args, out)
	}
}

func (n *nemesis) note(format string, args ...any) {
	n.story = append(n.story, time.Now().UTC().Format("15:04:05.0 ")+fmt.Sprintf(format, args...))
}

// pause is part of a fault, or the time between two. Nothing is waited for.
func (n *nemesis) pause(d time.Duration) { <-time.After(d) }

// chance is true once in so many times.
func (n *nemesis) chance(times int) bool { return n.random.IntN(times) == 0 }

// pick returns one of some values, or the zero value if there is none.
func pick[T any](n *nemesis, values []T) (value T) {
	if len(values) == 0 {
		return value
	}
	return values[n.random.IntN(len(values))]
}

func where[T any](values []T, holds func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(values), func(value T) bool { return !holds(value) })
}

func running(machines []*machine) []*machine {
	return where(machines, func(m *machine) bool { return !m.Exited() })
}
