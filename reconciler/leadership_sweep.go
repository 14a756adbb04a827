package reconciler

import (
	"context"
	"hash/fnv"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

const (
	// sweepSlices is the number of slices of a sweep period. The nodes of a slice are read together:
	// waking the process for each of them costs more than the request.
	sweepSlices = 60
	// sweepsPerRouteList is how many sweeps pass between two reads of a node's routes. The other sweeps
	// read only its connections (protocol C15).
	sweepsPerRouteList = 10
)

// sweepPosition returns the slice of the sweep period in which a node is checked, and the initial value
// of its count of sweeps. Both come from a hash of the id, so that nodes that start together are not
// read together.
func sweepPosition(id string) (slice, sweeps int) {
	position := hashModulo(id, sweepSlices*sweepsPerRouteList)
	return position / sweepsPerRouteList, position % sweepsPerRouteList
}

// hashModulo returns a number below n that is the same for the same id.
func hashModulo(id string, n int) int {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(id)) // never fails
	return int(hash.Sum32() % uint32(n))
}

// sweep checks every connected node once a period, from the second period on. It finds what
// no event reported.
func (l *leadership) sweep(ctx context.Context) {
	if l.ReconcilePeriod <= 0 {
		return
	}
	step := -sweepSlices // Start one period below zero. A negative step matches no slice, so the first period checks no node.
	sleep.EveryAligned(ctx, max(l.ReconcilePeriod/sweepSlices, time.Millisecond), func() {
		step++
		for _, d := range l.driversWhere(func(d *driver) bool { return d.sweepSlice == step%sweepSlices }) {
			d.onSweep()
		}
	})
}

// onSweep reads the node's connections, and in every tenth sweep its routes too. It also has all routes
// compared with the state, unless they were found correct before, and since then the state has not
// changed and the node was sent no command.
func (d *driver) onSweep() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sweepCount++
	d.idleSinceSweep = !d.slot.IsTaken() && !d.readSchedule.IsReadWanted() && d.routes.isIdle()
	if d.sweepCount%sweepsPerRouteList == 0 {
		d.requestRead(resync.RouteSweep)
	} else {
		d.requestRead(resync.Sweep)
	}
	if d.routesVerifiedIndex < d.l.routingChangeIndex.Load() {
		d.routes.batch.MarkAllDirtyExpectingMatch()
		d.l.routeQueue.Add(d.id)
	}
}

// countSweepRepair counts and logs a change that the driver is about to send, if only a sweep has led
// to it. The node has then drifted, or an event was missed. d.mu is held.
func (d *driverState) countSweepRepair() {
	if d.idleSinceSweep {
		d.idleSinceSweep = false
		d.l.counters.sweepRepairs.Add(1)
		d.logger.Info("a sweep found that the node differs from the state")
	}
}
