//go:build e2e

package scale_test

import (
	"fmt"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
)

const (
	hubGroup = "group-1"
	// meteredGroup is the site whose traffic to the replicas is counted.
	meteredGroup = "group-2"
	// sweepsOfCycle is after how many sweeps all that an idle site is asked repeats.
	sweepsOfCycle = 10
)

// siteScenarios have one site of the agents' fleet. The hub announces the names of all others, which
// gives the site the same lists.
func siteScenarios() []scenario {
	site := func(name, yaml string, afterwards func(*run)) scenario {
		s := agentFleet(name, 1)
		s.groups, s.hubNames = 2, (s.groups-2)*s.names
		s.sidecars, s.moreYAML, s.afterwards = true, yaml, afterwards
		return s
	}
	return []scenario{
		site("site-idle", fmt.Sprintf("reconciler: {reconcile_period: %v}\n", *sweepPeriod), (*run).meterIdle),
		site("site-name-ends", noSweeps, (*run).meterWithdrawals),
	}
}

func (r *run) meterIdle() {
	const sweepsOfMonth = 30 * 24 * 60
	// The first period has no sweep, and the look at siblings that follows a start must be over.
	<-time.After(max(*sweepPeriod, 10*time.Second))
	r.sent.Store(0)
	<-time.After(sweepsOfCycle * *sweepPeriod)
	sent := float64(r.sent.Load())
	r.note("idle: a site sends in ten sweeps, KB", sent/1000)
	r.note("idle: in 30 days with a sweep a minute, MB", sent/sweepsOfCycle*sweepsOfMonth/1e6)
}

// meterWithdrawals ends names that are older than their nodes' sessions, at both nodes in turn.
func (r *run) meterWithdrawals() {
	r.members[0].Stop(r)
	r.sent.Store(0)
	r.members[0].Start(r)
	r.until("registered", time.Second, func() bool { return r.metric(registrationsTotal) >= float64(r.groups*r.nodes) })
	r.converge()
	<-time.After(20 * time.Second) // A new leader has checked a small fleet by then.
	r.awaitSilence(time.Second)
	r.note("restart: a site sends, KB", float64(r.sent.Swap(0))/1000)
	count := min(r.names, 6)
	for i := range count {
		r.fleet.Node(fmt.Sprint(meteredGroup, "/node-", i%r.nodes+1)).Withdraw(simulator.FleetName(meteredGroup, i+1))
		r.added--
		r.converge()
		r.awaitSilence(time.Second)
	}
	r.note("restart: a site sends for a name that ends, KB", float64(r.sent.Load())/1000/float64(count))
}

// awaitSilence waits for an interval in which the site sends little more than keepalives.
func (r *run) awaitSilence(interval time.Duration) {
	r.until("silent", 0, func() bool {
		earlier := r.sent.Load()
		<-time.After(interval)
		return r.sent.Load()-earlier < 1000
	})
}
