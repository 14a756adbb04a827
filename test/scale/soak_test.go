//go:build e2e

package scale_test

import (
	"context"
	"flag"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var (
	soakTime = flag.Duration("soak.time", 30*time.Minute, "how long the soak lasts")
	soakRate = flag.Int("soak.rate", 100, "changes a second in the soak")
)

// gauge is something that must level off.
type gauge struct {
	what string
	// noise is by how much it may rise in any case.
	noise   float64
	read    func() float64
	samples []float64
}

// BenchmarkSoak has three replicas serve a fleet with sidecars and churn. The leader is killed twice in
// the first third, so that the second half shows replicas that have run for a while.
func BenchmarkSoak(b *testing.B) {
	binaries, err := process.Build()
	if err != nil {
		b.Fatal(err)
	}
	r := &run{B: b, scenario: agentFleet("soak", 3)}
	// The log grows until it meets its limit, and only the smallest limit is met within minutes.
	r.sidecars, r.moreCluster = true, ", raft: {max_log_bytes: 33554432}"
	r.start(binaries)
	gauges := r.gauges()
	r.costOfStart()
	r.soak(gauges)
	for _, g := range gauges {
		half, lastQuarter := len(g.samples)/2, len(g.samples)*3/4
		earlier, later := slices.Max(g.samples[half:lastQuarter]), slices.Max(g.samples[lastQuarter:])
		if later > earlier+max(earlier/10, g.noise) {
			b.Errorf("%s does not level off: its peak is %.1f in the third quarter, and %.1f in the last",
				g.what, earlier, later)
		}
	}
	r.converge()
	if defects := r.fleet.Network.Sample(simulator.OneNode, 500).Complete(simulator.Everything); len(defects) > 0 {
		b.Errorf("%d defects of delivery, such as %v", len(defects), defects[0])
	}
}

// soak samples the gauges each minute, and twelve times at least.
func (r *run) soak(gauges []*gauge) {
	var churning sync.WaitGroup
	defer churning.Wait()
	ctx, stop := context.WithCancel(r.Context())
	defer stop()
	churning.Go(func() { r.churn(ctx, *soakRate, agentLife) })

	fmt.Print("minute")
	for _, g := range gauges {
		fmt.Print("  ", g.what)
	}
	fmt.Println("  routes set, and their delay")
	samples := max(int(*soakTime/time.Minute), 12)
	tick, begun := time.Tick(*soakTime/time.Duration(samples)), time.Now()
	timed := r.timeArrivals()
	for i := 1; i <= samples; i++ {
		<-tick
		delays := timed.milliseconds()
		timed = r.timeArrivals()
		if len(delays) == 0 {
			r.Fatal("no agent has got a route since the last sample")
		}
		fmt.Printf("%6.1f", time.Since(begun).Minutes())
		for _, g := range gauges {
			g.samples = append(g.samples, g.read())
			fmt.Printf("  %*.1f", len(g.what), g.samples[i-1])
		}
		fmt.Printf("  %d, median %.0f ms, p99 %.0f ms\n", len(delays), percentile(delays, 50), percentile(delays, 99))
		if i == samples/6 || i == samples/3 {
			leader := r.leader()
			fmt.Printf("the leader %s is killed, and starts again\n", leader.Member.Name)
			leader.Kill(r)
			leader.Start(r)
		}
	}
}

// gauges must be called before the fleet starts. The heap counts from that of an empty replica.
func (r *run) gauges() (all []*gauge) {
	add := func(what string, noise float64, read func() float64) {
		all = append(all, &gauge{what: what, noise: noise, read: read})
	}
	for _, member := range r.members {
		name, empty := member.Member.Name, r.liveHeap(member)
		add(name+" heap MB", 4, func() float64 { return r.liveHeap(member) - empty })
		add(name+" goroutines", 50, func() float64 { return r.metricOf(member, "go_goroutines") })
		add(name+" disk MB", 4, func() float64 { return diskMegabytes(member.Member.DataDir) })
	}
	add("sidecar resident MB", 4, func() float64 {
		now, _ := r.metered[0].Megabytes(r)
		return now
	})
	return all
}

// diskMegabytes counts blocks, since the log's file is sparse. It passes over files that vanish meanwhile.
func diskMegabytes(folder string) (total float64) {
	_ = filepath.WalkDir(folder, func(path string, _ fs.DirEntry, _ error) error {
		var file syscall.Stat_t
		if syscall.Stat(path, &file) == nil {
			total += float64(file.Blocks) * 512 / 1e6
		}
		return nil
	})
	return total
}
