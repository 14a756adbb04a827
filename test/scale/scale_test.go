//go:build e2e

package scale_test

import (
	"flag"
	"fmt"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var (
	before = flag.String("before", "", "folder with the binaries to compare with")
	idle   = flag.Duration("idle", 100*time.Second, "how long a converged fleet is watched")

	fleetGroups = flag.Int("groups", 100, "groups in the cases cold-start, churn, site and failover, and in the soak")
	fleetNames  = flag.Int("names", 10000, "standing names of all those groups together")
	churnTime   = flag.Duration("churn", 10*time.Second, "how long agents start, and how long a profile lasts")
	sweepPeriod = flag.Duration("period", 3*time.Second, "reconcile_period in the case site-idle, which takes ten")
	profiles    = flag.String("profile", "", "folder for the leader's CPU profiles of churn and of cold starts")
)

type scenario struct {
	name                 string
	groups, nodes, names int // nodes and names of each group
	replicas, holder     int // holder has the streams; the first replica leads
	tls                  bool
	afterwards           func(*run)

	// twoHubs stands for the fleet of the guides, with one site for each group. The fields after failHub are not for it.
	twoHubs bool
	// failHub, unless it is nil, is the only event of that fleet. Stand-ins then answer for the sites.
	failHub func(*machine)
	// realistic makes all sites dial the hub, and their lists as long as those of real nodes.
	realistic bool
	sidecars  bool
	// sidecarProcesses gives all sites processes as their sidecars, roundTrip away from the replicas.
	sidecarProcesses bool
	roundTrip        time.Duration
	hubNames         int // beyond those of each group
	// These are appended to a replica's file, and to its cluster section.
	moreYAML, moreCluster string
}

func fleetScenarios() []scenario {
	return []scenario{
		{name: "2000-nodes-alone", groups: 100, nodes: 20, names: 100, replicas: 1, afterwards: (*run).rest},
		{
			name: "2000-nodes-follower", groups: 100, nodes: 20, names: 100, replicas: 3, holder: 2,
			afterwards: (*run).announce,
		},
		{
			name: "2000-nodes-leader-killed", groups: 100, nodes: 20, names: 100, replicas: 3, holder: 2, tls: true,
			afterwards: (*run).killLeader,
		},
		{
			name: "2000-nodes-holder-killed", groups: 100, nodes: 20, names: 100, replicas: 3, holder: 2, tls: true,
			afterwards: (*run).killHolder,
		},
		{name: "5000-nodes-alone", groups: 100, nodes: 50, names: 1, replicas: 1},
		{name: "5000-nodes-leader", groups: 100, nodes: 50, names: 1, replicas: 3},
		{name: "5000-nodes-follower", groups: 100, nodes: 50, names: 1, replicas: 3, holder: 2},
		{name: "2500-nodes-alone", groups: 100, nodes: 25, names: 100, replicas: 1}, // a quarter of the next one's nodes and routes
		{name: "10000-nodes-alone", groups: 200, nodes: 50, names: 100, replicas: 1},
		{name: "sessions-plain", groups: 200, nodes: 50, names: 0, replicas: 1, afterwards: (*run).weighSessions},
		{
			name: "sessions-tls", groups: 200, nodes: 50, names: 0, replicas: 1, tls: true,
			afterwards: (*run).weighSessions,
		},
		agentFleet("cold-start", 1),
	}
}

func BenchmarkScale(b *testing.B) {
	binaries, err := process.Build()
	if err != nil {
		b.Fatal(err)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(200)) // the fleet takes the replicas' processors
	for _, s := range slices.Concat(hubScenarios(), fleetScenarios(), churnScenarios(), siteScenarios(), failoverScenarios()) {
		b.Run(s.name, func(b *testing.B) {
			old, now := &run{scenario: s}, &run{scenario: s}
			if *before != "" {
				now.earlier = old
				b.Run("before", func(b *testing.B) { old.measure(b, process.Binaries(*before)) })
			}
			b.Run("now", func(b *testing.B) {
				if now.measure(b, binaries); len(now.harm) > 0 {
					b.Error(now.harm)
				}
			})
			for i, f := range now.figures {
				fmt.Printf("  %-52s %10.2f", f.what, f.value)
				if i < len(old.figures) {
					fmt.Printf("   before %10.2f", old.figures[i].value)
				}
				if i < len(old.figures) && old.figures[i].value > 0 {
					fmt.Printf("   ratio %.3f", f.value/old.figures[i].value)
				}
				fmt.Println()
			}
			for _, harm := range old.harm {
				fmt.Println("  before:", harm)
			}
		})
	}
}

func (r *run) rest() {
	used := r.processorTime()
	<-time.After(min(*idle, time.Minute))
	r.note("memory a minute later, MB", r.memory())
	<-time.After(*idle - time.Minute)
	r.note("idle processor time in 100 s, s", (r.processorTime()-used)*100/idle.Seconds())
}

// weighSessions charges the sessions with all that the replica has gained, the state included.
func (r *run) weighSessions() {
	<-time.After(min(*idle, 40*time.Second))
	sessions := float64(r.groups * r.nodes)
	r.note("resident memory of a session, KB", (r.memory()-r.emptyMemory)*1000/sessions)
	r.note("goroutines of a session", (r.metric("go_goroutines")-r.emptyGoroutines)/sessions)
}

func (r *run) announce() {
	const count, pause = 200, 50 * time.Millisecond
	var first, last []time.Duration
	for range count {
		one, all := r.spreadName()
		first, last = append(first, one), append(last, all)
		<-time.After(pause)
	}
	slices.Sort(first)
	slices.Sort(last)
	for _, percent := range []int{50, 99} {
		at := count*percent/100 - 1
		r.note(fmt.Sprintf("announcement in another group, p%d, ms", percent), first[at].Seconds()*1000)
		r.note(fmt.Sprintf("announcement in all groups, p%d, ms", percent), last[at].Seconds()*1000)
	}
}

// spreadName announces a name, and returns when the first and the last group had its route.
func (r *run) spreadName() (first, last time.Duration) {
	r.added++
	begun := time.Now()
	r.fleet.Node("group-2/node-1").Announce(simulator.InstanceName(watched, "ns", fmt.Sprint(r.added)))
	for i := range r.groups - 1 {
		select {
		case at := <-r.routed:
			if last = at.Sub(begun); i == 0 {
				first = last
			}
		case <-time.After(deadline):
			r.Fatal("a new name does not reach every group")
		}
	}
	return first, last
}

func (r *run) killLeader() {
	links := r.fleet.Network.Links()
	used := r.kill(0)
	registrations := r.metric(registrationsTotal)
	first, last := r.spreadName()
	r.note("killed: new name in another group after, s", first.Seconds())
	r.note("killed: new name in all groups after, s", last.Seconds())
	r.until("read", time.Second, func() bool { return r.metric("slimcp_reconciler_unread_nodes") == 0 })
	r.quiet()
	r.note("killed: processor time until quiet, s", r.processorTime()-used)
	r.noteHits("killed: ")
	r.wantNone("nodes registered again", r.metric(registrationsTotal)-registrations)
	if !slices.Equal(links, r.fleet.Network.Links()) {
		r.harm = append(r.harm, "links have changed")
	}
}

func (r *run) killHolder() {
	r.routes.Store(0) // nodes end their links with their streams
	used := r.kill(r.holder)
	begun := time.Now()
	r.until("registered", 200*time.Millisecond, func() bool { return r.metric(registrationsTotal) >= float64(r.groups*r.nodes) })
	r.note("killed: all registered elsewhere after, s", time.Since(begun).Seconds())
	r.converge()
	r.note("killed: converged after, s", time.Since(begun).Seconds())
	r.quiet()
	r.note("killed: processor time until quiet, s", r.processorTime()-used)
	r.noteHits("killed: ")
}
