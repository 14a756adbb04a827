//go:build e2e

package scale_test

import (
	"context"
	"flag"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

var (
	failoverRate = flag.Int("failover.rate", 10, "changes a second in the case failover-busy")
	failoverTrip = flag.Duration("failover.rtt", 40*time.Millisecond, "round trip from a site to the replicas there")
)

const (
	failoverNames = 5000
	// failoverWatch is for how long after the kill agents start, and bytes are counted.
	failoverWatch = 7 * time.Second
	// failoverLead is how long names change before the kill, so that some are on their way.
	failoverLead = 4 * time.Second
	// routeLate is the delay of a route that its agent did not live to see, which is at least its life.
	routeLate = failoverAgentLife
	// failoverAgentLife lets a late route show its real delay, and still has agents end after the kill.
	failoverAgentLife = 10 * time.Second
)

// failoverScenarios give each node a process of the measured binaries as its sidecar.
func failoverScenarios() []scenario {
	busy := agentFleet("failover-busy", 3)
	busy.names, busy.moreYAML, busy.roundTrip = failoverNames/busy.groups, noSweeps, *failoverTrip
	busy.sidecars, busy.sidecarProcesses, busy.afterwards = true, true, (*run).killBusyLeader

	resting := agentFleet("failover-idle", 3)
	resting.nodes, resting.names = 1, failoverNames/resting.groups
	resting.sidecars, resting.sidecarProcesses, resting.afterwards = true, true, (*run).restWithSidecars
	return []scenario{busy, resting}
}

// restWithSidecars takes what it costs to notice a lost replica while none is lost.
func (r *run) restWithSidecars() {
	used := r.processorTime()
	<-time.After(*idle)
	r.note("idle processor time in 100 s, s", (r.processorTime()-used)*100/idle.Seconds())
}

// killBusyLeader times the routes of the agents that start in the seconds after the leader's death.
func (r *run) killBusyLeader() {
	leader := r.leader()
	timed := r.timeArrivals()
	ctx, stop := context.WithCancel(r.Context())
	defer stop()
	ended := make(chan []time.Time, 1)
	go func() { ended <- r.churn(ctx, *failoverRate, failoverAgentLife) }()
	<-time.After(failoverAgentLife + failoverLead)

	r.sent.Store(0)
	killed := time.Now()
	r.killWithItsProxy(leader)
	saveProfiles := r.profileSurvivors()
	<-time.After(time.Until(killed.Add(failoverWatch)))
	stop()
	sent := r.sent.Load()
	reads := r.listReads()

	starts := slices.DeleteFunc(<-ended, func(start time.Time) bool { return start.Before(killed) })
	delays := timed.millisecondsSince(killed)
	wanted := len(starts) * (r.groups - 1)
	never := wanted - len(delays)
	delays = append(delays, slices.Repeat([]float64{routeLate.Seconds() * 1000}, max(never, 0))...)
	r.note("killed: delay of routes, median, ms", percentile(delays, 50))
	r.note("killed: delay of routes, p99, ms", percentile(delays, 99))
	r.note("killed: routes that were never set, %", 100*float64(never)/float64(wanted))
	r.note("killed: sites send in 7 s, KB", float64(sent)/1000)
	r.note("killed: route lists in 7 s", reads)
	saveProfiles()
	r.converge()
	r.wantNone("routes were set twice", float64(len(r.fleet.Network.Duplicates())))
}

// killWithItsProxy has the leader's address refuse connections, as its own port does.
func (r *run) killWithItsProxy(leader *process.Replica) {
	_ = r.proxies[leader].Close()
	r.kill(slices.Index(r.members, leader))
}

// listReads counts the route lists that the living replicas have asked for, none of which has led before.
func (r *run) listReads() float64 {
	const siblingChecks = `slimcp_reconciler_list_reads_total{reason="sibling_check"}`
	return r.metric("slimcp_reconciler_route_lists_total") + r.metric(siblingChecks)
}

// profileSurvivors profiles both, since either may become the leader.
func (r *run) profileSurvivors() (wait func()) {
	var waits []func()
	for _, member := range r.members {
		waits = append(waits, r.profile(member, "."+member.Member.Name))
	}
	return func() {
		for _, wait := range waits {
			wait()
		}
	}
}
