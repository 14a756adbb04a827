package server

import (
	"math"
	"testing"
	"time"
)

const (
	mebibyte = 1 << 20
	noLimit  = math.MaxInt64 / mebibyte
)

func TestHeadroomAsAPercentage(t *testing.T) {
	for _, c := range []struct {
		name                                 string
		live, roots, overhead, limit, recent float64 // MiB
		want                                 int
	}{
		{"nothing is allocated", 7, 1, 5, noLimit, 0, 20},
		{"an idle replica", 7, 1, 5, noLimit, 9.9, 20},
		{"a little work", 7, 1, 5, noLimit, 10, 50 + 125},
		{"a busy one gets 64 MiB", 7, 1, 5, noLimit, 900, 50 + 800},
		{"a tiny heap counts as 4 MiB", 1, 0, 5, noLimit, 900, 50 + 1600},
		{"a large heap gets 64 MiB too", 600, 40, 90, noLimit, 900, 50 + 10},
		{"a huge one gets less than a percent", 8000, 100, 500, noLimit, 900, 50},
		{"a limit of 128 MiB allows 4", 7, 1, 5, 128, 900, 50 + 50},
		{"a limit of 4 GiB allows all", 7, 1, 5, 4096, 900, 50 + 800},
		{"8 MiB are left of seven eighths", 250, 10, 60, 512, 900, 50 + 3}, // 448 - 60 - 250 - 130
		{"nothing is left of them", 300, 10, 60, 512, 900, 50},
		{"the heap exceeds the limit", 600, 10, 60, 512, 900, 50},
		{"a limit of 0", 7, 1, 5, 0, 900, 50},
	} {
		heap := heapSample{live: c.live * mebibyte, gcRoots: c.roots * mebibyte, runtimeOverhead: c.overhead * mebibyte, memoryLimit: c.limit * mebibyte}
		if got := heap.gcPercentFor(c.recent * mebibyte); got != c.want {
			t.Errorf("%s: %d percent, want %d", c.name, got, c.want)
		}
	}
}

func TestRecentAllocationFollowsTheRate(t *testing.T) {
	type period struct {
		length time.Duration
		mib    float64
	}
	for _, c := range []struct {
		name    string
		periods []period
		want    float64 // MiB
	}{
		{"idle at 0.2 MiB a second", []period{{5 * time.Minute, 60}}, 3},
		{"churn at 2 MiB a second", []period{{5 * time.Minute, 600}}, 30},
		{"a short burst counts at once, and only with its bytes", []period{{time.Millisecond, 8}}, 8},
		{"a pause of a second keeps most", []period{{time.Millisecond, 100}, {time.Second, 0}}, 93.5},
		{"a minute and a half keeps nothing", []period{{time.Millisecond, 100}, {90 * time.Second, 0}}, 0.2},
		{"two samples of one instant lose nothing", []period{{0, 8}, {time.Millisecond, 0}}, 8},
	} {
		// The number of samples makes no difference.
		for _, samples := range []int{1, 10} {
			var recent recentAllocation
			var sample heapSample
			var got float64
			for _, p := range c.periods {
				for range samples {
					sample.at = sample.at.Add(p.length / time.Duration(samples))
					sample.totalAllocated += p.mib * mebibyte / float64(samples)
					got = recent.add(sample) / mebibyte
				}
			}
			if !(math.Abs(got-c.want) < 0.1) {
				t.Errorf("%s, in %d samples: %.2f MiB, want %v", c.name, samples, got, c.want)
			}
		}
	}
}
