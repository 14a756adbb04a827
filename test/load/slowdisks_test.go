package load_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

var (
	slowRounds   = flag.Int("slow.rounds", 8, "how many leaders of each system BenchmarkSlowDisks kills in each case")
	slowClusters = flag.Int("slow.clusters", 4, "how many clusters of each system run side by side there")
)

const (
	// lightTime is how long the disks are slow before the kill at least, and lightPeriod the time between changes then.
	lightTime, lightPeriod = 4 * time.Second, 200 * time.Millisecond
	// slowFailoverTime bounds a failover. A round without a change counts with this time.
	slowFailoverTime = 45 * time.Second
)

// slowCase says whose syncs take how much longer.
type slowCase struct {
	name  string
	delay time.Duration
	all   bool // false: only one follower's
	hangs bool // the leader is not killed, but its syncs stop returning
}

var slowCases = []slowCase{
	{name: "follower-200ms", delay: 200 * time.Millisecond},
	{name: "follower-400ms", delay: 400 * time.Millisecond},
	{name: "follower-1s", delay: time.Second},
	{name: "all-250ms", delay: 250 * time.Millisecond, all: true},
	{name: "leader-hangs", hangs: true},
}

// BenchmarkSlowDisks prints how long after the kill of the leader a change succeeds, if syncs are slow. With
// "-args -etcd etcd" it measures etcd at the same time, and prints the ratios of the medians. Both systems have
// their default timeouts, the same delays and the same client. Several clusters run side by side, since
// elections are random and a round mostly waits.
func BenchmarkSlowDisks(b *testing.B) {
	syncs.Require(b)
	if *slowRounds < 1 || *slowClusters < 1 || *clusterSize != 3 {
		b.Fatal("-slow.rounds and -slow.clusters must be at least 1, and -replicas must be 3")
	}
	binaries, err := process.Build()
	if err != nil {
		b.Fatal(err)
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer table.Flush()
	fmt.Fprintln(table, "SLOW SYNCS\tSYSTEM\tROUNDS\tBEST\tMEDIAN\tWORST\tRATIO TO ETCD")
	for _, c := range slowCases {
		b.Run(c.name, func(b *testing.B) {
			times := c.measure(b, binaries)
			for _, system := range []string{slimCP, etcd} {
				own := times[system]
				if len(own) == 0 {
					continue
				}
				median, ratio := reportTimes(b, system, own), "-"
				if others := times[etcd]; system != etcd && len(others) > 0 {
					ratio = fmt.Sprintf("%.2f", float64(median)/float64(others[len(others)/2]))
				}
				fmt.Fprintf(table, "%s\t%s\t%d\t%.2fs\t%.2fs\t%.2fs\t%s\n",
					c.name, system, len(own), own[0].Seconds(), median.Seconds(), own[len(own)-1].Seconds(), ratio)
			}
		})
	}
}

// measure returns the sorted times of all rounds, by system. Each round has a new cluster, which knows
// nothing of earlier slow syncs.
func (c slowCase) measure(b *testing.B, binaries process.Binaries) map[string][]time.Duration {
	b.Helper()
	times := map[string][]time.Duration{}
	var mu sync.Mutex
	for left := *slowRounds; left > 0; left -= *slowClusters {
		var clusters []*slowCluster
		for range min(*slowClusters, left) {
			if clusters = append(clusters, formSlowReplicas(b, binaries)); *etcdBinary != "" {
				clusters = append(clusters, formSlowEtcd(b))
			}
		}
		var rounds sync.WaitGroup
		leaders := make([]int, len(clusters))
		for i, cluster := range clusters {
			leaders[i] = cluster.leader(b)
		}
		for i, cluster := range clusters {
			rounds.Go(func() {
				took, err := c.killLeader(b, cluster, leaders[i])
				if err != nil {
					b.Errorf("%s: %v", cluster.system, err)
				}
				mu.Lock()
				defer mu.Unlock()
				if took > 0 {
					times[cluster.system] = append(times[cluster.system], took)
				}
			})
		}
		rounds.Wait()
		for _, cluster := range clusters {
			for member := range cluster.disks {
				cluster.process(member).Kill(b)
			}
		}
	}
	for _, own := range times {
		slices.Sort(own)
	}
	return times
}

// killLeader is one round. It returns the time from the kill until a change has succeeded at a follower, which
// has a fast disk unless all are slow. The time is 0 if the round was not the case that it should be.
func (c slowCase) killLeader(b *testing.B, cluster *slowCluster, leader int) (time.Duration, error) {
	slow, asked := (leader+1)%3, (leader+2)%3
	if rand.IntN(2) == 0 { // A system may prefer one of its followers as the successor.
		slow, asked = asked, slow
	}
	for i, disk := range cluster.disks {
		if c.all || i == slow {
			disk.SetDelay(c.delay)
		}
	}
	delayed := cluster.disks[slow].DelayedSyncs()
	stop := changeLightly(b.Context(), cluster.changers[asked])
	<-time.After(lightTime + rand.N(time.Second)) // The kill falls at any moment of a change and of a heartbeat.
	ctx, cancel := context.WithTimeout(b.Context(), failoverTime)
	defer cancel()
	leads := cluster.leads(ctx, leader)
	changes := stop()
	switch {
	case !leads:
		return 0, errors.New("the leader has lost its office before the kill")
	case changes == 0:
		return 0, errors.New("no change has succeeded before the kill")
	case !c.hangs && cluster.disks[slow].DelayedSyncs() == delayed:
		return 0, errors.New("no sync was delayed before the kill")
	}
	killed := time.Now()
	if c.hangs {
		cluster.disks[leader].SetDelay(slowFailoverTime)
	} else {
		cluster.process(leader).Signal(b, syscall.SIGKILL)
	}
	first, ok := firstChange(b.Context(), slowFailoverTime, cluster.changers[asked])
	if !ok {
		return slowFailoverTime, fmt.Errorf("no change has succeeded within %v of the kill", slowFailoverTime)
	}
	return first.Sub(killed), nil
}

// changeLightly makes one change after the other, at most one in each lightPeriod. stop returns how many succeeded.
func changeLightly(ctx context.Context, change mutator) (stop func() int) {
	ctx, cancel := context.WithCancel(ctx)
	succeeded := make(chan int, 1)
	go func() {
		count := 0
		for ticks := time.Tick(lightPeriod); ctx.Err() == nil; {
			if change(ctx, 0, newValue()) == nil {
				count++
			}
			select {
			case <-ticks:
			case <-ctx.Done():
			}
		}
		succeeded <- count
	}()
	return func() int {
		cancel()
		return <-succeeded
	}
}
