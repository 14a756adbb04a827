package load_test

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var leaderChanges = flag.Int("failover.rounds", 20, "how often BenchmarkFailover and BenchmarkHandOver change the leader")

// failoverTime bounds one failover, and what follows it.
const failoverTime = 30 * time.Second

// fault ends a leader's process in one way. It returns when the process does nothing any more.
type fault struct {
	name   string
	strike func(*testing.B, *process.Process)
}

var faults = []fault{
	{"kill", func(b *testing.B, leader *process.Process) { leader.Kill(b) }},
	// A stopped process falls silent and its connections stay open, as when its machine loses power.
	{"power-loss", func(b *testing.B, leader *process.Process) {
		leader.Signal(b, syscall.SIGSTOP)
		if _, err := syscall.Wait4(leader.Pid(), nil, syscall.WUNTRACED, nil); err != nil {
			b.Fatal(err)
		}
	}},
}

// BenchmarkFailover ends the leader of local processes again and again, by a kill and by a power
// loss. It reports, in milliseconds, how long after the fault a survivor answered an operator's write,
// and how long after that write a node had the route of a name announced at the fault. With
// "-args -before DIR -etcd etcd" it also measures older binaries and etcd, and reports the ratios
// of the median write to theirs.
func BenchmarkFailover(b *testing.B) {
	for _, fault := range faults {
		b.Run(fault.name, func(b *testing.B) {
			others := map[string]time.Duration{}
			if *olderBinaries != "" {
				b.Run("before", func(b *testing.B) {
					others["before"] = failOver(b, formClusterOf(b, process.Binaries(*olderBinaries), defaultTimings, ""), fault)
				})
			}
			if *etcdBinary != "" {
				b.Run("etcd", func(b *testing.B) { others["etcd"] = failOverEtcd(b, formEtcd(b), fault) })
			}
			b.Run("timings=defaults", func(b *testing.B) {
				median := failOver(b, formCluster(b, defaultTimings, ""), fault)
				for name, other := range others {
					b.ReportMetric(float64(median)/float64(other), "write/"+name)
				}
			})
			b.Run("timings=fast", func(b *testing.B) { failOver(b, formCluster(b, fastTimings, ""), fault) })
		})
	}
}

// failOver reports the times of several failovers, and returns the median of the first write.
func failOver(b *testing.B, members []*member, fault fault) time.Duration {
	b.Helper()
	var writes, routes []time.Duration
	for b.Loop() {
		for len(writes) < *leaderChanges {
			write, route := loseLeader(b, members, fault, len(writes))
			writes, routes = append(writes, write), append(routes, route-write)
		}
	}
	reportTimes(b, "route", routes)
	return reportTimes(b, "write", writes)
}

// BenchmarkHandOver has the leader hand over to each other replica in turn, and
// reports, in milliseconds, how long operators' writes stood still.
func BenchmarkHandOver(b *testing.B) {
	replicas := formCluster(b, defaultTimings, "")
	var gaps []time.Duration
	for b.Loop() {
		for len(gaps) < *leaderChanges {
			gaps = append(gaps, handOver(b, replicas, len(gaps)))
		}
	}
	reportTimes(b, "gap", gaps)
}

// reportTimes returns the median.
func reportTimes(b *testing.B, what string, times []time.Duration) time.Duration {
	b.Helper()
	sorted := slices.Sorted(slices.Values(times))
	b.ReportMetric(float64(sorted[len(sorted)/2].Microseconds())/1000, what+"-median-ms")
	b.ReportMetric(float64(sorted[len(sorted)-1].Microseconds())/1000, what+"-worst-ms")
	b.ReportMetric(0, "ns/op")
	return sorted[len(sorted)/2]
}

// linkedPair runs a node on each of two replicas, in groups that are linked. routed gets the
// time of each route that one of them sets.
func linkedPair(b *testing.B, members []*member, round int, routed chan<- time.Time) (pair []*simulator.Node) {
	b.Helper()
	network := simulator.NewNetwork(simulator.NetworkOptions{OnRoute: func(string, *dataplanepb.Name) {
		select {
		case routed <- time.Now():
		default:
		}
	}})
	for i, m := range members {
		fleet, err := simulator.NewFleet(simulator.FleetOptions{
			Groups: 1, NodesPerGroup: 1, GroupPrefix: fmt.Sprintf("g%d-%d-", round, i), Network: network,
			Node: simulator.NodeOptions{Servers: []simulator.Server{{m.Southbound}}},
		})
		if err == nil {
			err = fleet.Start()
		}
		if err != nil {
			b.Fatal(err)
		}
		pair = append(pair, fleet.Nodes()...)
	}
	members[0].MustOperate(b, "link", "add", pair[0].Group(), pair[1].Group())
	return pair
}

// loseLeader ends the leader, and brings it back.
func loseLeader(b *testing.B, members []*member, fault fault, round int) (write, route time.Duration) {
	b.Helper()
	leader, survivors := leaderOf(b, members)
	routed := make(chan time.Time, 2)
	pair := linkedPair(b, survivors[:2], round, routed)
	// spread has each node announce a name, and returns when the second route was set.
	spread := func(name string) (last time.Time) {
		for _, node := range pair {
			node.Announce(simulator.InstanceName("org", node.Group(), name))
		}
		for range pair {
			select {
			case last = <-routed:
			case <-time.After(failoverTime):
				b.Error("a name got no route")
			}
		}
		return last
	}
	defer pair[0].Kill()
	defer pair[1].Kill()
	spread("before")
	began := time.Now()
	fault.strike(b, leader.Process)
	var measuring sync.WaitGroup
	var first atomic.Int64
	for at, survivor := range survivors {
		measuring.Go(func() {
			segment := fmt.Sprintf("s%d-%d", round, at)
			for time.Since(began) < failoverTime {
				ctx, cancel := context.WithTimeout(b.Context(), failoverTime)
				err := survivor.write(ctx, segment)
				cancel()
				if err == nil {
					first.CompareAndSwap(0, int64(time.Since(began)))
					return
				}
			}
		})
	}
	route = spread("after").Sub(began)
	measuring.Wait()
	if first.Load() == 0 {
		b.Fatal("no survivor answered a write")
	}
	leader.Kill(b)
	leader.Start(b)
	waitTolerant(b, members)
	return time.Duration(first.Load()), route
}

// handOver measures how long the writes of a caller stand still while the leader
// hands over.
func handOver(b *testing.B, members []*member, round int) time.Duration {
	b.Helper()
	leader, others := leaderOf(b, members)
	ctx, cancel := context.WithCancel(b.Context())
	var writing sync.WaitGroup
	var longest atomic.Int64
	started := make(chan struct{})
	writing.Go(func() {
		last := time.Now()
		for i := 0; ctx.Err() == nil; i++ {
			if others[0].write(ctx, fmt.Sprintf("h%d-%d", round, i%2)) != nil {
				continue
			}
			now := time.Now()
			longest.Store(max(longest.Load(), int64(now.Sub(last))))
			if last = now; i == 2 {
				close(started)
			}
		}
	})
	<-started
	longest.Store(0)
	leader.MustOperate(b, "cluster", "transfer-leader", others[round%2].Member.Name)
	cancel()
	writing.Wait()
	waitTolerant(b, members)
	return time.Duration(longest.Load())
}
