package server

import (
	"context"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// Between two collections the heap grows by gcPercent, and by some headroom. Without headroom,
// the few megabytes of a small fleet's state would be collected tens of times a second under
// load. With a fixed one, an idle replica would fill it with garbage. So the headroom is what
// the process has allocated recently.
const (
	// gcPercent is half of the runtime's default, which saves a large fleet a tenth of its memory.
	gcPercent = 50
	// allocationWindow is the time constant of the moving sum of allocated bytes. At a steady
	// rate, the sum is what the process allocates in this time.
	allocationWindow = 15 * time.Second
	// A process whose sum is below idleAllocation is idle, and its heap grows by idlePercent
	// only. So little garbage is cheap to collect at any size of the heap.
	idleAllocation = 10 << 20 // bytes
	idlePercent    = 20
	maxHeadroom    = 64 << 20 // bytes
	// headroomsPerLimit bounds the headroom under a small memory limit.
	headroomsPerLimit = 32
	// minHeap is the runtime's least goal at 100 percent. The runtime scales it with the
	// percentage, so a smaller heap must count as this much, or it would get too much headroom.
	minHeap = 4 << 20 // bytes

	// headroomInterval is how often the goal is set if no collection ends.
	headroomInterval = time.Second
	// collectionPollInterval is how often the number of collections is read while the headroom
	// exceeds the heap. The runtime applies the percentage to what the next collection finds
	// alive, which may be many times as much. It runs cleanups only after it has swept the
	// whole heap, and a busy process may have filled that larger goal by then.
	collectionPollInterval = 50 * time.Millisecond
)

const (
	allocatedMetric   = "/gc/heap/allocs:bytes"
	collectionsMetric = "/gc/cycles/total:gc-cycles"
)

// heapSample is the state of the heap at one time. Sizes are in bytes.
type heapSample struct {
	at        time.Time
	allocated float64 // since the process started
	live      float64 // at the last collection
	roots     float64 // stacks and globals, which the runtime's percentage also applies to
	overhead  float64 // what counts towards the limit, and is neither an object nor free
	limit     float64
}

func sampleHeap() heapSample {
	samples := []metrics.Sample{
		{Name: allocatedMetric},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/scan/stack:bytes"},
		{Name: "/gc/scan/globals:bytes"},
		{Name: "/gc/gomemlimit:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(samples)
	size := func(i int) float64 { return float64(samples[i].Value.Uint64()) }
	return heapSample{
		at: time.Now(), allocated: size(0), live: size(1), roots: size(2) + size(3), limit: size(4),
		overhead: size(5) - size(6) - size(7) - size(8),
	}
}

// percentAfter returns the collector's percentage after so many recently allocated bytes. They
// become headroom as far as the bounds allow, which never takes the last eighth of the memory limit.
func (h heapSample) percentAfter(recent float64) int {
	if recent < idleAllocation {
		return idlePercent
	}
	scanned := max(h.live+h.roots, minHeap)
	spare := h.limit*7/8 - h.overhead - h.live - scanned*gcPercent/100
	headroom := max(0, min(recent, maxHeadroom, h.limit/headroomsPerLimit, spare))
	return gcPercent + int(100*headroom/scanned)
}

// recentAllocation is a moving sum of allocated bytes, in which old ones fade exponentially.
type recentAllocation struct {
	last  heapSample
	bytes float64
}

// add takes the next sample, and returns the sum. It assumes a steady rate since the last one.
func (r *recentAllocation) add(sample heapSample) float64 {
	if windows := sample.at.Sub(r.last.at).Seconds() / allocationWindow.Seconds(); windows > 0 {
		steady := (sample.allocated - r.last.allocated) / windows
		r.bytes = steady + (r.bytes-steady)*math.Exp(-windows)
		r.last = sample
	}
	return r.bytes
}

// followAllocation sets the collector's goal after each collection and each headroomInterval,
// until the context ends.
func followAllocation(ctx context.Context) {
	defer debug.SetGCPercent(gcPercent)
	collected := make(chan struct{}, 1)
	wakeAfterCollections(ctx, collected)
	recent := recentAllocation{last: sampleHeap()}
	for percent := gcPercent; ctx.Err() == nil; {
		collections, sample := readMetric(collectionsMetric), sampleHeap()
		if next := sample.percentAfter(recent.add(sample)); next != percent {
			percent = next
			debug.SetGCPercent(percent) // It stops the world.
		}
		awaitCollection(ctx, collected, collections, percent > gcPercent+100)
	}
}

// awaitCollection returns once more than so many collections have ended, or after headroomInterval.
func awaitCollection(ctx context.Context, collected <-chan struct{}, collections uint64, poll bool) {
	var polls <-chan time.Time
	if poll {
		polls = time.Tick(collectionPollInterval)
	}
	for timeout := time.After(headroomInterval); readMetric(collectionsMetric) == collections; {
		select {
		case <-ctx.Done():
			return
		case <-timeout:
			return
		case <-collected:
		case <-polls:
		}
	}
}

// wakeAfterCollections leaves a token in the channel after each collection, until the context
// ends. The runtime has no such notice, so it waits for the cleanup of an unreachable object.
func wakeAfterCollections(ctx context.Context, collected chan<- struct{}) {
	// An object without pointers may share its allocation with a live one, and never be freed.
	runtime.AddCleanup(new(*byte), func(struct{}) {
		if ctx.Err() == nil {
			wakeAfterCollections(ctx, collected)
			sleep.Wake(collected)
		}
	}, struct{}{})
}

func readMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
