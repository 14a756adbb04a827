package server

import (
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestMemoryIsReturnedOnceAfterEachBurst(t *testing.T) {
	var load allocationBurstDetector
	var total uint64
	var returned []int
	for interval, mib := range []uint64{20, 1, 900, 400, 50, 50, 40, 50, 1, 1} {
		if total += mib << 20; load.burstEnded(total) {
			returned = append(returned, interval)
		}
	}
	if !slices.Equal(returned, []int{4, 8}) {
		t.Errorf("memory was returned after the intervals %v", returned)
	}
}

// tuned runs tuneHeap with these variables on the test's own heap, and returns that heap's size before.
func tuned(t *testing.T, gogc, gomemlimit string) heapSample {
	t.Helper()
	t.Setenv("GOGC", gogc)
	t.Setenv("GOMEMLIMIT", gomemlimit)
	percent, limit := int(readMetric("/gc/gogc:percent")), debug.SetMemoryLimit(-1)
	t.Cleanup(func() {
		debug.SetGCPercent(percent)
		debug.SetMemoryLimit(limit)
	})
	runtime.GC()
	before := sampleHeap()
	t.Cleanup(tuneHeap())
	return before
}

// withMemoryLimit does what the runtime does for GOMEMLIMIT when a process starts.
func withMemoryLimit(t *testing.T, bytes int64) {
	before := debug.SetMemoryLimit(bytes)
	t.Cleanup(func() { debug.SetMemoryLimit(before) })
}

var garbage []byte

// allocate makes garbage, and returns how many collections have ended meanwhile.
func allocate(mebibytes int) uint64 {
	before := readMetric(collectionsMetric)
	for range mebibytes * 16 {
		garbage = make([]byte, mebibyte/16)
	}
	return readMetric(collectionsMetric) - before
}

// headroomNow returns by how many MiB the runtime's goal exceeds that of gcPercent alone.
func headroomNow() float64 {
	heap := sampleHeap()
	return (float64(readMetric("/gc/heap/goal:bytes")) - heap.live - (heap.live+heap.gcRoots)*gcPercent/100) / mebibyte
}

// allocateUntil makes garbage until the headroom is between two numbers of MiB.
func allocateUntil(t *testing.T, least, most float64) {
	t.Helper()
	for began := time.Now(); ; allocate(4) {
		if got := headroomNow(); got >= least && got <= most {
			return
		} else if time.Since(began) > time.Minute {
			t.Fatalf("the headroom is %.1f MiB, want %v to %v", got, least, most)
		}
	}
}

func TestIdleHeapHasNoFloor(t *testing.T) {
	before := tuned(t, "", "")
	runtime.GC()
	if grown := (sampleHeap().live - before.live) / mebibyte; grown > 4 {
		t.Errorf("the live heap has grown by %.0f MiB", grown)
	}
	if got := headroomNow(); got > 8 {
		t.Errorf("the headroom is %.0f MiB", got)
	}
	until(t, "an idle heap grows by a fifth", func() bool { return readMetric("/gc/gogc:percent") == 20 })
}

func TestBusyHeapIsCollectedRarely(t *testing.T) {
	withMemoryLimit(t, 4096*mebibyte)
	tuned(t, "", "4GiB")
	allocateUntil(t, 56, 65)
	// The runtime starts a collection after 70 % of the distance to its goal at the earliest.
	if collections := allocate(256); collections > 12 {
		t.Errorf("256 MiB of garbage took %d collections", collections)
	}
}

func TestHeadroomDoesNotGrowWithTheHeap(t *testing.T) {
	withMemoryLimit(t, 4096*mebibyte)
	tuned(t, "", "4GiB")
	allocateUntil(t, 56, 65)
	state := make([]byte, 100*mebibyte)
	runtime.GC()
	until(t, "the headroom is 64 MiB at most", func() bool { return headroomNow() <= 65 })
	runtime.KeepAlive(state)
}

func TestHeadroomShrinksWithoutACollection(t *testing.T) {
	withMemoryLimit(t, 4096*mebibyte)
	tuned(t, "", "4GiB")
	// The amount is fixed: far more garbage than maxHeadroom would keep the headroom at that cap for long.
	allocate(56)
	until(t, "the headroom grows", func() bool { return headroomNow() >= 16 })
	runtime.GC()
	highest := 0.0
	until(t, "the headroom shrinks", func() bool {
		now := headroomNow()
		highest = max(highest, now)
		return now < highest*0.9
	})
}

func TestMemoryLimitBoundsTheHeadroom(t *testing.T) {
	const limit = 512 * mebibyte
	withMemoryLimit(t, limit)
	tuned(t, "", "512MiB")
	allocate(128)
	allocateUntil(t, 12, 17)
	if got := debug.SetMemoryLimit(-1); got != limit {
		t.Errorf("GOMEMLIMIT is replaced by %d", got)
	}
	debug.SetMemoryLimit(2 * limit) // as when a container is resized
	allocateUntil(t, 26, 33)
}

func TestGOGCLeavesTheGoalToTheRuntime(t *testing.T) {
	before := debug.SetGCPercent(70)
	t.Cleanup(func() { debug.SetGCPercent(before) })
	tuned(t, "70", "")
	allocate(128)
	runtime.GC()
	if got := readMetric("/gc/gogc:percent"); got != 70 {
		t.Errorf("the percentage is %d", got)
	}
}

func TestAResizedContainersLimitIsSeenWithinSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := int64(1)
		cache := memoryLimitCache{read: func() int64 { return limit }}
		first := cache.get()
		limit = 2
		cached := cache.get()
		<-time.After(5 * time.Second)
		if later := cache.get(); first != 1 || cached != 1 || later != 2 {
			t.Errorf("the limits are %d, %d and %d, want 1, 1 and 2", first, cached, later)
		}
	})
}
