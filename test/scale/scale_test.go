//go:build e2e

package scale_test

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/slim-cp/slim-cp/dataplane"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/process"
)

var (
	before = flag.String("before", "", "folder with the binaries to compare with")
	idle   = flag.Duration("idle", 100*time.Second, "how long a converged fleet is watched")
)

const (
	star     = "topology: {links: [{group: group-1, neighbors: ['*']}]}\n"
	deadline = 10 * time.Minute
)

type scenario struct {
	name                 string
	groups, nodes, names int // nodes and names of each group
	replicas, holder     int // holder has the streams; the first replica leads
	afterwards           func(*run)
}

func BenchmarkScale(b *testing.B) {
	binaries, err := process.Build()
	if err != nil {
		b.Fatal(err)
	}
	for _, s := range []scenario{
		{"400-nodes-alone", 20, 20, 100, 1, 0, nil},
		{"2000-nodes-alone", 100, 20, 100, 1, 0, (*run).rest},
		{"2000-nodes-follower", 100, 20, 100, 3, 2, (*run).killLeader},
		{"5000-nodes-alone", 100, 50, 1, 1, 0, nil},
		{"5000-nodes-leader", 100, 50, 1, 3, 0, nil},
		{"5000-nodes-follower", 100, 50, 1, 3, 2, nil},
		{"10000-nodes-alone", 200, 50, 100, 1, 0, nil},
	} {
		var old, now []figure
		if *before != "" {
			b.Run(s.name+"/before", func(b *testing.B) { old = measure(b, process.Binaries(*before), s) })
		}
		b.Run(s.name+"/now", func(b *testing.B) { now = measure(b, binaries, s) })
		for i, f := range now {
			fmt.Printf("  %-36s %8.1f", f.what, f.value)
			if i < len(old) {
				fmt.Printf("   before %8.1f   ratio %.2f", old[i].value, f.value/old[i].value)
			}
			fmt.Println()
		}
	}
}

type figure struct {
	what  string
	value float64
}

// run is one scenario with one set of binaries.
type run struct {
	*testing.B
	scenario
	members []*process.Replica
	client  slimcppb.ClusterServiceClient
	fleet   *dataplane.Fleet
	figures []figure
}

func measure(b *testing.B, binaries process.Binaries, s scenario) []figure {
	r := &run{B: b, scenario: s, members: process.FormCluster(b, binaries, s.replicas, star)}
	holder := r.members[s.holder]
	holder.WaitStdout(b, process.StartedLine, deadline)
	conn, err := grpc.NewClient(holder.Northbound, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Close()
	r.client = slimcppb.NewClusterServiceClient(conn)
	r.fleet, err = dataplane.NewFleet(dataplane.FleetOptions{
		Groups: s.groups, NodesPerGroup: s.nodes, Names: s.names, Node: dataplane.NodeOptions{Servers: []dataplane.Server{{holder.Southbound}}},
	})
	if err != nil {
		b.Fatal(err)
	}
	defer r.fleet.Close()

	begun := time.Now()
	if err := cmp.Or(r.fleet.Start(), r.fleet.WaitRegistered(b.Context())); err != nil {
		b.Fatal(err)
	}
	r.note("registered after, s", time.Since(begun).Seconds())
	r.converge(0)
	r.note("converged after, s", time.Since(begun).Seconds())
	r.quiet()
	r.note("processor time until quiet, s", r.processorTime())
	r.note("peak memory, MB", r.memory("VmHWM:"))
	if s.afterwards != nil {
		s.afterwards(r)
	}
	for _, member := range r.members {
		for _, line := range []string{"node does not answer", "node departs", "link removed", "replacing a link"} {
			if n := strings.Count(member.Text(process.Stderr), line); n > 0 {
				b.Errorf("%s logged %q %d times", member.Member.Name, line, n)
			}
		}
	}
	return r.figures
}

func (r *run) note(what string, value float64) { r.figures = append(r.figures, figure{what, value}) }

func (r *run) until(what string, interval time.Duration, holds func() bool) {
	for begun := time.Now(); !holds(); <-time.After(interval) {
		if time.Since(begun) > deadline {
			r.Fatalf("not %s after %v", what, deadline)
		}
	}
}

// converge waits until all routes are confirmed, those of some more names included.
func (r *run) converge(more int) {
	r.until("converged", 500*time.Millisecond, func() bool {
		status, _ := r.client.Convergence(r.Context(), &slimcppb.ConvergenceRequest{}) // there may be no leader
		return status.GetConverged() && status.GetAppliedRoutes() == uint64((r.groups*r.names+more)*(r.groups-1))
	})
}

// quiet waits until the replicas use less than a tenth of a processor each: lists are still
// read after the last route is confirmed.
func (r *run) quiet() {
	const interval = 2 * time.Second
	last := 0.0
	r.until("quiet", interval, func() bool {
		used := r.processorTime() - last
		last += used
		return used < interval.Seconds()*float64(len(r.members))/10
	})
}

func (r *run) rest() {
	used := r.processorTime()
	<-time.After(min(*idle, time.Minute))
	r.note("memory a minute later, MB", r.memory("VmRSS:"))
	<-time.After(*idle - time.Minute)
	r.note("idle processor time in 100 s, s", (r.processorTime()-used)*100/idle.Seconds())
}

func (r *run) killLeader() {
	r.members[0].Kill(r)
	r.members = slices.Delete(r.members, 0, 1)
	begun, used := time.Now(), r.processorTime()
	r.fleet.Node("group-2/node-1").Announce(dataplane.InstanceName("org", "ns", "new"))
	r.converge(1)
	r.note("leader killed: new name everywhere, s", time.Since(begun).Seconds())
	r.note("leader killed: processor time, s", r.processorTime()-used)
}

// processorTime returns the seconds that the replicas have used.
func (r *run) processorTime() float64 {
	const user, system, ticksPerSecond = 11, 12, 100
	return (r.sum("stat", ") ", user) + r.sum("stat", ") ", system)) / ticksPerSecond
}

func (r *run) memory(field string) float64 { return r.sum("status", field, 0) / 1000 }

// sum adds up, over the replicas, the nth word after a mark in a file of /proc.
func (r *run) sum(file, mark string, nth int) (total float64) {
	for _, member := range r.members {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", member.Pid(), file))
		if err != nil {
			r.Fatal(err)
		}
		_, rest, _ := strings.Cut(string(text), mark)
		var value float64
		if _, err := fmt.Sscan(strings.Fields(rest)[nth], &value); err != nil {
			r.Fatal(err)
		}
		total += value
	}
	return total
}
