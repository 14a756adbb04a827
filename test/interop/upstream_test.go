//go:build interop

package interop_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/slim-cp/slim-cp/dataplane"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/test/observer"
	"github.com/slim-cp/slim-cp/test/process"
)

var upstreamProgram = flag.String("upstream", "", "path of upstream's slim-control-plane, for BenchmarkUpstream")

const (
	// Both control planes read this topology.
	starOfGroups = "topology: {links: [{domain: group-1, neighbors: ['*']}]}\n"
	fleetLimit   = 10 * time.Minute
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
}

// startUpstream gives upstream's control plane its default database, which is in memory and its fastest.
func startUpstream(b *testing.B) contender {
	north, south := process.Loopback(process.FreePort(b)), process.Loopback(process.FreePort(b))
	listeners := fmt.Sprintf("northbound: {endpoint: %q, tls: {insecure: true}}\nsouthbound: {endpoint: %q, tls: {insecure: true}}\n", north, south)
	file := writeSettings(b, listeners+starOfGroups)
	var running *process.Process
	start := func() {
		running = process.Start(b, process.Spec{Name: "upstream", Path: *upstreamProgram, Args: []string{"--config", file}})
		awaitText(b, running, process.StartedLine)
	}
	start()
	return contender{
		southbound: []string{south}, observer: observer.Dial(b, north),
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

type measurement struct {
	what  string
	value float64
}

// BenchmarkUpstream compares slim-cp with upstream's control plane. Each figure is followed by its ratio to upstream's.
func BenchmarkUpstream(b *testing.B) {
	if *upstreamProgram == "" {
		b.Skip(`"make bench-upstream" builds upstream's control plane, and runs this`)
	}
	var columns [3][]measurement
	for _, c := range []struct {
		name    string
		measure func(*testing.B, contender) []measurement
	}{
		{"restart", func(b *testing.B, c contender) []measurement { return c.measureRestarts(b) }},
		{"20-groups", func(b *testing.B, c contender) []measurement { return c.measureFleet(b, 20, 1000) }},
		{"100-groups", func(b *testing.B, c contender) []measurement { return c.measureFleet(b, 100, 2000) }},
	} {
		b.Run(c.name+"/upstream", func(b *testing.B) { columns[0] = append(columns[0], c.measure(b, startUpstream(b))...) })
		b.Run(c.name+"/1-replica", func(b *testing.B) { columns[1] = append(columns[1], c.measure(b, startReplicas(b, 1))...) })
		b.Run(c.name+"/3-replicas", func(b *testing.B) { columns[2] = append(columns[2], c.measure(b, startReplicas(b, 3))...) })
	}
	if b.Failed() {
		return // The columns may not match.
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\tUPSTREAM\t1 REPLICA\t3 REPLICAS")
	for i := range min(len(columns[0]), len(columns[1]), len(columns[2])) {
		peer, one, three := columns[0][i].value, columns[1][i].value, columns[2][i].value
		fmt.Fprintf(table, "%s\t%.2f\t%.2f (%.2f)\t%.2f (%.2f)\n", columns[0][i].what, peer, one, one/peer, three, three/peer)
	}
	if err := table.Flush(); err != nil {
		b.Error(err)
	}
}

// measureRestarts has two real applications talk through a hub.
func (c contender) measureRestarts(b *testing.B) []measurement {
	const restarts = 5
	c.startRealNode(b, "group-1")
	a, z := c.startRealNode(b, "group-2"), c.startRealNode(b, "group-3")
	c.observer.WaitLink(b, "group-1", a.group)
	c.observer.WaitLink(b, "group-1", z.group)
	talk := startExchange(b, startScript(b, 3, "slim_app.py", a, alice, "--quiet"), startScript(b, 3, "slim_app.py", z, bob, "--quiet"))
	for range restarts {
		talk.waitTicks(b, 30)
		c.restart()
	}
	talk.waitTicks(b, 30)
	var lost int
	var gap time.Duration
	for _, way := range talk.stop(b) {
		lost, gap = lost+way.sent-way.received, max(gap, way.gap)
	}
	return []measurement{{"a restart: lost of 20 messages a second", float64(lost) / restarts}, {"a restart: longest gap, s", gap.Seconds()}}
}

func (c contender) startRealNode(b *testing.B, group string) *node {
	spec := nodeSpec{group: group, id: "node-of-" + group, port: process.FreePort(b), controlPlane: c.southbound[0], release: 3}
	if c.sidecars {
		spec.controlPlane, spec.sidecarDir = process.Loopback(process.FreePort(b)), b.TempDir()
		file := writeSettings(b, fmt.Sprintf("controller: {endpoint: %q, tls: {insecure: true}}\n", strings.Join(c.southbound, ",")))
		args := []string{"sidecar", "-c", file, "--dir", spec.sidecarDir, "--listen", spec.controlPlane}
		awaitText(b, process.Start(b, process.Spec{Name: "sidecar of " + group, Path: binaries.Path("slim-cp"), Args: args}), "waiting for the node")
	}
	return startNode(b, spec)
}

// measureFleet starts simulated nodes without sidecars, and then gives them one new name after the other.
func (c contender) measureFleet(b *testing.B, groups, names int) []measurement {
	ctx, cancel := context.WithTimeout(b.Context(), fleetLimit)
	defer cancel()
	var set atomic.Int64
	routed, turn := make(chan struct{}, 4*groups), 0
	fleet, err := dataplane.NewFleet(dataplane.FleetOptions{
		Groups: groups, NodesPerGroup: 1, Names: names / groups,
		Network: dataplane.NewNetwork(dataplane.NetworkOptions{FullSettings: true, OnRoute: func(_ string, name *dataplanepb.Name) {
			if set.Add(1); name.GetStrName().GetStrComponent_0() == "timed" && len(routed) < cap(routed) {
				routed <- struct{}{}
			}
		}}),
		Adjust: func(node *dataplane.NodeOptions) {
			turn++
			node.Servers = []dataplane.Server{{c.southbound[turn%len(c.southbound)]}}
		},
	})
	if err != nil {
		b.Fatal(err)
	}
	defer fleet.Close()
	poll := func(what string, period time.Duration, holds func() bool) {
		for ticks := time.Tick(period); !holds(); <-ticks {
			if ctx.Err() != nil {
				b.Fatalf("not %s after %v, with %d routes set", what, fleetLimit, set.Load())
			}
		}
	}

	idle, _ := c.usage(b)
	began := time.Now()
	if err := fleet.Start(); err != nil {
		b.Fatal(err)
	}
	poll("routed", 20*time.Millisecond, func() bool { return set.Load() >= int64(names*(groups-1)) })
	poll("complete", time.Second, func() bool {
		return len(fleet.Network.Sample(dataplane.OneNode, 500).Complete(dataplane.Everything)) == 0
	})
	took, seconds, megabytes := time.Since(began), -fleetLimit.Seconds(), 0.0
	poll("quiet", 3*time.Second, func() bool {
		before := seconds
		seconds, megabytes = c.usage(b)
		return seconds-before < 0.6
	})

	var delays []time.Duration
	poll("timed", 200*time.Millisecond, func() bool {
		began := time.Now()
		fleet.Nodes()[1+len(delays)%(groups-1)].Announce(dataplane.InstanceName("timed", "agents", fmt.Sprint(len(delays))))
		for range groups - 1 {
			select {
			case <-routed:
			case <-ctx.Done():
				return false
			}
		}
		delays = append(delays, time.Since(began))
		return len(delays) == 21
	})
	slices.Sort(delays)
	of := fmt.Sprintf("%d groups, %d names: ", groups, names)
	return []measurement{
		{of + "cold start, s", took.Seconds()}, {of + "its CPU time, s", seconds - idle}, {of + "its peak memory, MB", megabytes},
		{of + "a new route at all nodes, median, ms", delays[len(delays)/2].Seconds() * 1000},
	}
}

// usage returns the CPU time and the peak memory of all processes together.
func (c contender) usage(b *testing.B) (seconds, megabytes float64) {
	for _, p := range c.processes() {
		_, peak := p.Megabytes(b)
		seconds, megabytes = seconds+p.ProcessorSeconds(b), megabytes+peak
	}
	return seconds, megabytes
}
