package server

import (
	"cmp"
	"context"
	"math"
	"os"
	"runtime/debug"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// memoryLimitInterval is how often the limit of the control group is read: a container
	// can be resized while it runs.
	memoryLimitInterval = 10 * time.Second
	// releaseInterval is how often it is judged whether work has ended. The runtime alone keeps
	// the garbage of a burst for two minutes, and returns it slowly.
	releaseInterval = 15 * time.Second
	// Work has ended when an interval allocates less than a quietShare-th of the busiest one,
	// and that one allocated busyBytes at least.
	quietShare = 4
	busyBytes  = 32 << 20
)

// tuneHeap has the collector's goal follow the rate of allocation unless GOGC is set, has the
// runtime follow the memory limit of the control group unless GOMEMLIMIT is set, and returns
// memory after a burst of work, until the returned function is called. The runtime follows the
// CPU limit by itself.
func tuneHeap() (release func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	if os.Getenv("GOMEMLIMIT") == "" {
		setMemoryLimit()
		running.Go(func() { sleep.Every(ctx, memoryLimitInterval, setMemoryLimit) })
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
		running.Go(func() { followAllocation(ctx) })
	}
	var load allocation
	running.Go(func() {
		sleep.Every(ctx, releaseInterval, func() {
			if load.subsided(readMetric(allocatedMetric)) {
				debug.FreeOSMemory()
			}
		})
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// setMemoryLimit leaves a tenth of the control group's memory for what the runtime does
// not count.
func setMemoryLimit() {
	debug.SetMemoryLimit(cmp.Or(budget.ProcessLimits().Memory/10*9, math.MaxInt64))
}

// allocation follows how many bytes the process allocates in each interval.
type allocation struct{ total, busiest uint64 }

// subsided takes the total at the end of an interval. It is true once after each burst.
func (a *allocation) subsided(total uint64) bool {
	last := total - a.total
	a.total, a.busiest = total, max(a.busiest, last)
	if a.busiest < busyBytes || last >= a.busiest/quietShare {
		return false
	}
	a.busiest = 0
	return true
}
