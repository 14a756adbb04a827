package load_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// besideOlder runs a measurement with the binaries of -before, if there are any, and with this source's.
// It reports the result in milliseconds, and the ratio of the two.
func besideOlder(b *testing.B, measure func(*testing.B, process.Binaries) time.Duration) {
	b.Helper()
	run := func(b *testing.B, binaries process.Binaries) (result time.Duration) {
		for b.Loop() {
			result = measure(b, binaries)
		}
		b.ReportMetric(float64(result.Microseconds())/1000, "ms")
		b.ReportMetric(0, "ns/op")
		return result
	}
	var before time.Duration
	if *olderBinaries != "" {
		b.Run("before", func(b *testing.B) { before = run(b, process.Binaries(*olderBinaries)) })
	}
	b.Run("now", func(b *testing.B) {
		binaries, err := process.Build()
		if err != nil {
			b.Fatal(err)
		}
		if now := run(b, binaries); before > 0 {
			b.ReportMetric(float64(now)/float64(before), "now/before")
		}
	})
}

func mean(times []time.Duration) (sum time.Duration) {
	for _, each := range times {
		sum += each
	}
	return sum / time.Duration(len(times))
}

// BenchmarkFollowerReturns kills a follower, and reports the mean time from its next start until it takes
// nodes, over 20 returns. The follower is away for 15 to 25 s, so that the returns meet every phase of a
// leader's back-off. Ten clusters wait side by side, and their followers return one after the other.
func BenchmarkFollowerReturns(b *testing.B) {
	const clusters, shortest, longest = 10, 15 * time.Second, 25 * time.Second
	besideOlder(b, func(b *testing.B, binaries process.Binaries) time.Duration {
		var followers []*member
		for range clusters {
			_, others := leaderOf(b, formClusterOf(b, binaries, defaultTimings, ""))
			followers = append(followers, others[0])
		}
		times := make([]time.Duration, 2*clusters)
		for round := range 2 {
			for _, follower := range followers {
				follower.Kill(b)
			}
			killed := time.Now()
			var starting sync.WaitGroup
			for i, follower := range followers {
				<-time.After(time.Until(killed.Add(shortest + (longest-shortest)*time.Duration(2*i+round)/(2*clusters))))
				began := time.Now()
				follower.Launch(b)
				starting.Go(func() {
					follower.WaitStdout(b, "control plane started", failoverTime)
					times[2*i+round] = time.Since(began)
				})
			}
			starting.Wait()
		}
		return mean(times)
	})
}

// BenchmarkFollowerRead reports the mean time from a change at the leader of an idle cluster until a
// follower has answered a read that was sent after the change.
func BenchmarkFollowerRead(b *testing.B) {
	besideOlder(b, func(b *testing.B, binaries process.Binaries) time.Duration {
		leader, followers := leaderOf(b, formClusterOf(b, binaries, defaultTimings, ""))
		var times []time.Duration
		for i := range 100 {
			<-time.After(200 * time.Millisecond)
			ctx, cancel := context.WithTimeout(b.Context(), failoverTime)
			segment, began := fmt.Sprint("s", i), time.Now()
			err := leader.write(ctx, segment)
			if err != nil {
				b.Fatal(err)
			}
			list, err := controlplanepb.NewControlPlaneServiceClient(followers[i%2].conn).ListSegments(ctx, &controlplanepb.SegmentListRequest{})
			times = append(times, time.Since(began))
			cancel()
			if !slices.ContainsFunc(list.GetSegments(), func(entry *controlplanepb.SegmentEntry) bool { return entry.GetName() == segment }) {
				b.Fatalf("the follower lacks the change: %v", err)
			}
		}
		return mean(times)
	})
}
