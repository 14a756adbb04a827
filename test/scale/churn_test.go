//go:build e2e

package scale_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

const (
	// agents begins the names that come and go.
	agents    = "agents"
	agentLife = 2 * time.Second
	// noSweeps keeps the sweeps out of a short measurement, into which they would fall by chance.
	noSweeps = "reconciler: {reconcile_period: 1h}\n"
)

// agentFleet is a star of sites with two nodes each, in the size that the flags give.
func agentFleet(name string, replicas int) scenario {
	return scenario{
		name: name, groups: *fleetGroups, nodes: 2, names: *fleetNames / *fleetGroups,
		replicas: replicas, holder: replicas - 1, realistic: true,
	}
}

func churnScenarios() (all []scenario) {
	for _, rate := range []int{20, 200, 500, 1000} {
		for _, replicas := range []int{1, 3} {
			for _, way := range []string{"direct", "sidecars"} {
				s := agentFleet(fmt.Sprintf("churn-%d-replicas-%d-%s", rate, replicas, way), replicas)
				s.sidecars, s.moreYAML = way == "sidecars", noSweeps
				s.afterwards = func(r *run) { r.measureChurn(rate) }
				all = append(all, s)
			}
		}
	}
	return all
}

// churn starts agents at random times and nodes until the context ends, and returns their starts
// when all have ended. The rate counts starts and ends. An agent's instance id holds the time of its start.
func (r *run) churn(ctx context.Context, rate int, life time.Duration) (starts []time.Time) {
	var living sync.WaitGroup
	defer living.Wait()
	random, nodes := rand.New(rand.NewPCG(1, 2)), r.fleet.Nodes()
	for next := time.Now(); ctx.Err() == nil; <-time.After(time.Until(next)) {
		start := time.Now()
		starts = append(starts, start)
		node := nodes[random.IntN(len(nodes))]
		name := simulator.NewName(agents, "default", fmt.Sprint("agent-", len(starts)),
			uint64(start.UnixNano()), random.Uint64())
		living.Go(func() {
			node.Announce(name)
			<-time.After(life)
			node.Withdraw(name)
		})
		next = next.Add(time.Duration(random.ExpFloat64() * 2 / float64(rate) * float64(time.Second)))
	}
	return starts
}

// arrivals times the routes of agents. A route that is set twice counts once.
type arrivals struct {
	mu     sync.Mutex
	delays map[agentRoute]time.Duration
}

type agentRoute struct {
	node  string
	agent uint64
	start int64 // in nanoseconds of Unix time
}

// timeArrivals times the routes that are set from now until its next call.
func (r *run) timeArrivals() *arrivals {
	timed := &arrivals{delays: map[agentRoute]time.Duration{}}
	r.arrivals.Store(timed)
	return timed
}

func (a *arrivals) add(node string, name *dataplanepb.Name) {
	id := name.GetName().GetNameId()
	route := agentRoute{node, id.GetId_1(), int64(id.GetId_0())}
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, seen := a.delays[route]; !seen {
		a.delays[route] = time.Since(time.Unix(0, route.start))
	}
}

func (a *arrivals) milliseconds() []float64 { return a.millisecondsSince(time.Unix(0, 0)) }

// millisecondsSince leaves out the agents that started before some time.
func (a *arrivals) millisecondsSince(earliest time.Time) (all []float64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for route, delay := range a.delays {
		if route.start >= earliest.UnixNano() {
			all = append(all, delay.Seconds()*1000)
		}
	}
	return all
}

// totals returns what the replicas have counted so far. The log is that of one replica.
func (r *run) totals() []figure {
	return []figure{
		{"allocated, KB", r.metric(allocatedTotal) / 1000},
		{"proposals", r.metric("slimcp_cluster_commands_total")},
		{"entries in the Raft log", r.metric("slimcp_cluster_last_index") / float64(r.replicas)},
		{"bytes in the Raft log", r.metric("raft_boltdb_logSize_sum") / float64(r.replicas)},
		{"route lists", r.metric("slimcp_reconciler_route_lists_total")},
	}
}

// measureChurn asks the replicas nothing while it takes their processor time.
func (r *run) measureChurn(rate int) {
	timed := r.timeArrivals()
	earlier, saveProfile := r.totals(), r.profileLeader()
	ctx, cancel := context.WithTimeout(r.Context(), *churnTime)
	defer cancel()
	used := r.processorTime()
	started := len(r.churn(ctx, rate, agentLife))
	r.quietFor(agentLife)
	changes := float64(2 * started)
	r.note("churn: changes a second", changes/churnTime.Seconds())
	r.note("a change: processor time, ms", (r.processorTime()-used)*1000/changes)
	for i, total := range r.totals() {
		r.note("a change: "+total.what, (total.value-earlier[i].value)/changes)
	}
	saveProfile()
	delays := timed.milliseconds()
	if len(delays) == 0 {
		r.Fatal("no agent got a route")
	}
	r.note("from an announcement to a route, median, ms", percentile(delays, 50))
	r.note("from an announcement to a route, p99, ms", percentile(delays, 99))
	r.note("routes that were never set, %", 100-100*float64(len(delays))/float64(started*(r.groups-1)))
	r.converge()
}
