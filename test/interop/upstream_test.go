//go:build interop

package interop_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var (
	upstreamProgram = flag.String("upstream", "", "path of upstream's slim-control-plane, for BenchmarkUpstream")
	idleTime        = flag.Duration("upstream.idle", 2*time.Minute, "how long BenchmarkUpstream leaves each fleet idle")
)

const (
	// Both control planes read this topology.
	starOfGroups = "topology: {links: [{domain: group-1, neighbors: ['*']}]}\n"
	fleetLimit   = 10 * time.Minute
	// coldStartLimit is many times what a cold start takes. Upstream often stalls in that of the larger fleet,
	// and gets coldStartAttempts, each with a new process.
	coldStartLimit, coldStartAttempts = 20 * time.Second, 8
	// idleCores is more than a control plane needs for its keepalives.
	idleCores = 0.2
)

// contender is a running control plane.
type contender struct {
	southbound []string
	observer   *observer.Observer
	processes  func() []*process.Process
	// restart stops each process in turn by SIGTERM, and starts it again at once.
	restart func()
	// sidecars says that real nodes get one.
	sidecars bool
	// mayNotRecover says that a restart after which no messages arrive is a result, and no failure of the benchmark.
	mayNotRecover bool
	// mayStall says that a cold start which does not end is repeated, and no failure of the benchmark.
	mayStall bool
	// backoff is that of the real nodes, in YAML, or empty for their default.
	backoff string
}

// entrant is a control plane to compare.
type entrant struct {
	name  string
	start func(*testing.B) contender
}

var (
	// Upstream's default database is in memory, and is its fastest.
	upstreamInMemory = entrant{"upstream", func(b *testing.B) contender { return startUpstream(b, "{type: in_memory}") }}
	// With SQLite, as under its Helm chart, upstream keeps its state through a restart.
	upstreamOnDisk = entrant{"upstream-sqlite", func(b *testing.B) contender {
		return startUpstream(b, fmt.Sprintf("{type: sqlite, path: %q}", filepath.Join(b.TempDir(), "state.db")))
	}}
	// Nodes that reconnect as soon as those of "group join" do lose less in a restart.
	upstreamTuned = entrant{"upstream-200ms-backoff", func(b *testing.B) contender {
		c := upstreamInMemory.start(b)
		c.backoff = "{type: fixed_interval, interval: 200ms}"
		return c
	}}
	singleReplica = entrant{"1-replica", func(b *testing.B) contender { return startReplicas(b, 1) }}
	threeReplicas = entrant{"3-replicas", func(b *testing.B) contender { return startReplicas(b, 3) }}
)

func startUpstream(b *testing.B, database string) contender {
	north, south := process.Loopback(process.FreePort(b)), process.Loopback(process.FreePort(b))
	listeners := fmt.Sprintf("northbound: {endpoint: %q, tls: {insecure: true}}\nsouthbound: {endpoint: %q, tls: {insecure: true}}\n", north, south)
	file := writeSettings(b, listeners+starOfGroups+"database: "+database+"\n")
	var running *process.Process
	start := func() {
		running = process.Start(b, process.Spec{Name: "upstream", Path: *upstreamProgram, Args: []string{"--config", file}})
		awaitText(b, running, process.StartedLine)
	}
	start()
	return contender{
		southbound: []string{south}, observer: observer.Dial(b, north), mayNotRecover: true, mayStall: true,
		processes: func() []*process.Process { return []*process.Process{running} },
		restart: func() {
			running.Terminate(b, time.Minute)
			start()
		},
	}
}

func startReplicas(b *testing.B, count int) contender {
	members := make([]process.Member, count)
	for i := range members {
		// All nodes come from one host, whose limit would set the pace.
		members[i] = process.Member{Name: fmt.Sprint("cp-", i+1), Section: "insecure: true", YAML: starOfGroups + "limits: {registrations_per_second: 10000}\n"}
	}
	replicas := process.Form(b, binaries, members...)
	c := contender{observer: observer.Dial(b, replicas[0].Northbound), sidecars: true}
	for _, r := range replicas {
		c.southbound = append(c.southbound, r.Southbound)
	}
	c.processes = func() (all []*process.Process) {
		for _, r := range replicas {
			all = append(all, r.Process)
		}
		return all
	}
	c.restart = func() {
		for _, r := range replicas {
			r.Stop(b)
			r.Start(b)
			r.WaitStdout(b, process.StartedLine, time.Minute)
		}
	}
	return c
}

func writeSettings(b *testing.B, text string) (file string) {
	file = filepath.Join(b.TempDir(), "settings.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		b.Fatal(err)
	}
	return file
}

func awaitText(b *testing.B, p *process.Process, text string) {
	p.WaitFor(b, text, nodeStart, func(line process.Line) bool { return strings.Contains(line.Text, text) })
}

// BenchmarkUpstream compares slim-cp with upstream's control plane.
func BenchmarkUpstream(b *testing.B) {
	if *upstreamProgram == "" {
		b.Skip(`"make bench NAME=upstream" builds upstream's control plane, and runs this`)
	}
	compare(b, "restart", measureRestarts, upstreamInMemory, upstreamOnDisk, upstreamTuned, singleReplica, threeReplicas)
	for _, size := range []struct{ groups, names int }{{5, 100}, {20, 1000}} {
		measure := func(b *testing.B, c contender) []measurement { return measureFleet(b, c, size.groups, size.names) }
		compare(b, fmt.Sprintf("%d-groups-%d-names", size.groups, size.names), measure, upstreamInMemory, singleReplica, threeReplicas)
	}
}

// compare prints the figures of each entrant, and their ratios to those of the first.
func compare(b *testing.B, name string, measure func(*testing.B, contender) []measurement, entrants ...entrant) {
	figures := make([][]measurement, len(entrants))
	for turn, e := range entrants {
		figures[turn] = e.run(b, name, measure)
		for i, figure := range figures[turn] {
			switch {
			case turn == 0:
				fmt.Println(figure)
			case figures[0] == nil:
				fmt.Println(figure.beside(entrants[0].name, measurement{missing: "it has failed, or was not run"}))
			default:
				fmt.Println(figure.beside(entrants[0].name, figures[0][i]))
			}
		}
	}
}

// run measures the entrant, and starts it again if measure returns no figures. It returns nil if the entrant has
// failed, or if -bench leaves it out.
func (e entrant) run(b *testing.B, name string, measure func(*testing.B, contender) []measurement) (figures []measurement) {
	for attempt := range coldStartAttempts {
		stalled := false
		passed := b.Run(name+"/"+e.name, func(b *testing.B) {
			figures = measure(b, e.start(b))
			stalled = figures == nil
		})
		if !passed {
			fmt.Printf("  no result: %s has failed, for the reason above\n", e.name)
		}
		if !passed || !stalled {
			return figures
		}
		fmt.Printf("  %s has stalled in attempt %d of %d\n", e.name, attempt+1, coldStartAttempts)
	}
	b.Errorf("no result: %s has stalled in each attempt", e.name)
	return nil
}

// measureRestarts has two real applications talk through a hub. It ends with the first restart from which the fleet
// does not recover, and the other figures leave that restart out.
func measureRestarts(b *testing.B, c contender) []measurement {
	const restarts = 5
	c.startRealNode(b, "group-1")
	a, z := c.startRealNode(b, "group-2"), c.startRealNode(b, "group-3")
	c.observer.WaitLink(b, "group-1", a.group)
	c.observer.WaitLink(b, "group-1", z.group)
	one, other := startScript(b, 3, "slim_app.py", a, alice, "--quiet"), startScript(b, 3, "slim_app.py", z, bob, "--quiet")
	var lost, recovered int
	var gap time.Duration
	for ; recovered < restarts; recovered++ {
		talk := startExchange(b, one, other)
		talk.waitTicks(b, 10)
		c.restart()
		if !talk.resumes() {
			break
		}
		for _, way := range talk.stop(b) {
			lost, gap = lost+way.sent-way.received, max(gap, way.gap)
		}
	}
	if recovered < restarts && !c.mayNotRecover {
		b.Fatalf("the messages have not resumed within %v of restart %d", appAnswer, recovered+1)
	}
	return restartFigures(restarts, recovered, lost, gap)
}

// resumes reports whether both applications receive three further seconds of messages in time.
func (e *exchange) resumes() bool {
	const further = int(3 * time.Second / tickPeriod)
	atOne, atOther := len(e.ticks(e.one, e.other)), len(e.ticks(e.other, e.one))
	for began, polls := time.Now(), time.Tick(tickPeriod); time.Since(began) < appAnswer; <-polls {
		if min(len(e.ticks(e.one, e.other))-atOne, len(e.ticks(e.other, e.one))-atOther) >= further {
			return true
		}
	}
	return false
}

func (c contender) startRealNode(b *testing.B, group string) *node {
	spec := nodeSpec{group: group, id: "node-of-" + group, port: process.FreePort(b), controlPlane: c.southbound[0], release: 3, backoff: cmp.Or(c.backoff, noBackoff)}
	if c.sidecars {
		spec.controlPlane, spec.sidecarDir = process.Loopback(process.FreePort(b)), b.TempDir()
		file := writeSettings(b, fmt.Sprintf("controller: {endpoint: %q, tls: {insecure: true}}\n", strings.Join(c.southbound, ",")))
		args := []string{"sidecar", "-c", file, "--dir", spec.sidecarDir, "--listen", spec.controlPlane}
		awaitText(b, process.Start(b, process.Spec{Name: "sidecar of " + group, Path: binaries.Path("slim-cp"), Args: args}), "waiting for the node")
	}
	return startNode(b, spec)
}

// measureFleet starts simulated nodes without sidecars, leaves them idle, and then gives them one new name after the other.
// It returns nil if a contender that may stall has done so.
func measureFleet(b *testing.B, c contender, groups, names int) []measurement {
	ctx, cancel := context.WithTimeout(b.Context(), fleetLimit+*idleTime)
	defer cancel()
	var set atomic.Int64
	routed, turn := make(chan struct{}, 4*groups), 0
	fleet, err := simulator.NewFleet(simulator.FleetOptions{
		Groups: groups, NodesPerGroup: 1, Names: names / groups,
		Network: simulator.NewNetwork(simulator.NetworkOptions{FullSettings: true, OnRoute: func(_ string, name *dataplanepb.Name) {
			if set.Add(1); name.GetStrName().GetStrComponent_0() == "timed" && len(routed) < cap(routed) {
				routed <- struct{}{}
			}
		}}),
		Adjust: func(node *simulator.NodeOptions) {
			turn++
			node.Servers = []simulator.Server{{c.southbound[turn%len(c.southbound)]}}
		},
	})
	if err != nil {
		b.Fatal(err)
	}
	defer fleet.Close()
	poll := func(what string, period time.Duration, holds func() bool) {
		for ticks := time.Tick(period); !holds(); <-ticks {
			if ctx.Err() != nil {
				b.Fatalf("not %s after %v, with %d routes set", what, fleetLimit+*idleTime, set.Load())
			}
		}
	}

	before := c.processorSeconds(b)
	began := time.Now()
	if err := fleet.Start(); err != nil {
		b.Fatal(err)
	}
	wanted := int64(names * (groups - 1))
	isLate := func() bool { return time.Since(began) > coldStartLimit }
	poll("routed", 20*time.Millisecond, func() bool { return isLate() || set.Load() >= wanted })
	poll("complete", time.Second, func() bool {
		return isLate() || len(fleet.Network.Sample(simulator.OneNode, 500).Complete(simulator.Everything)) == 0
	})
	took := time.Since(began)
	if took > coldStartLimit {
		stall := fmt.Sprintf("the cold start has not ended after %v, with %d of %d routes set", coldStartLimit, set.Load(), wanted)
		if !c.mayStall {
			b.Fatal(stall)
		}
		fmt.Println(" ", stall)
		return nil
	}
	// Work that outlasts the last route belongs to its cause, and must not delay the next route.
	awaitQuiet := func(period time.Duration) {
		used := math.Inf(-1)
		poll("quiet", period, func() bool {
			before := used
			used = c.processorSeconds(b)
			return used-before < idleCores*period.Seconds()
		})
	}
	awaitQuiet(3 * time.Second)
	used, watched := c.processorSeconds(b)-before, time.Since(began)
	started := c.memory(b)
	idle := c.watchIdle(b)
	rested := c.memory(b)

	var delays []time.Duration
	poll("timed", time.Millisecond, func() bool {
		awaitQuiet(300 * time.Millisecond)
		began := time.Now()
		fleet.Nodes()[1+len(delays)%(groups-1)].Announce(simulator.InstanceName("timed", "agents", fmt.Sprint(len(delays))))
		for range groups - 1 {
			select {
			case <-routed:
			case <-ctx.Done():
				return false
			}
		}
		delays = append(delays, time.Since(began))
		return len(delays) == 11
	})
	slices.Sort(delays)
	return []measurement{
		{what: "cold start, s", value: took.Seconds()},
		idle.without("its CPU time without idling, s", used, watched),
		{what: "its peak RSS, shared pages in each process, MB", value: started.peakResident},
		{what: "after it: PSS, MB", value: started.proportional},
		{what: "after it: anonymous memory, MB", value: started.anonymous},
		{what: "idle: CPU time, % of a core", value: 100 * idle.mean()},
		{what: fmt.Sprintf("idle for %v: PSS, MB", *idleTime), value: rested.proportional},
		{what: fmt.Sprintf("idle for %v: anonymous memory, MB", *idleTime), value: rested.anonymous},
		{what: "a new route at all nodes, median, ms", value: delays[len(delays)/2].Seconds() * 1000},
	}
}

// processorSeconds returns the CPU time of all processes together.
func (c contender) processorSeconds(b *testing.B) (seconds float64) {
	for _, p := range c.processes() {
		seconds += p.ProcessorSeconds(b)
	}
	return seconds
}

// watchIdle takes the CPU time of each second of the idle time, and of one second at least.
func (c contender) watchIdle(b *testing.B) (idle idleLoad) {
	for began := time.Now(); len(idle) == 0 || time.Since(began) < *idleTime; {
		used, from := c.processorSeconds(b), time.Now()
		<-time.After(time.Second)
		idle = append(idle, (c.processorSeconds(b)-used)/time.Since(from).Seconds())
	}
	return idle
}

// footprint is the memory of all processes together, in megabytes.
type footprint struct{ peakResident, proportional, anonymous float64 }

func (c contender) memory(b *testing.B) (sum footprint) {
	for _, p := range c.processes() {
		_, peak := p.Megabytes(b)
		proportional, anonymous := p.OwnMegabytes(b)
		sum.peakResident += peak
		sum.proportional += proportional
		sum.anonymous += anonymous
	}
	return sum
}
