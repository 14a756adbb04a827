package reconciler

import (
	"context"
	"hash/fnv"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

const (
	// sweepSlices divide a period. The nodes of a slice are asked together: waking the process
	// for each of them costs more than the request.
	sweepSlices = 60
	// routeSweeps: every tenth sweep reads the routes too (protocol C15).
	routeSweeps = 10
)

// sweepPlace returns a node's slice of the period, and how many sweeps count as done at
// its start. Both are spread, so that a fleet that starts together is not read together.
func sweepPlace(id string) (slice, sweeps int) {
	place := spread(id, sweepSlices*routeSweeps)
	return place / routeSweeps, place % routeSweeps
}

// spread returns a number below n that is the same for the same id.
func spread(id string, n int) int {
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
	step := -sweepSlices // A negative step matches no slice.
	sleep.Every(ctx, max(l.ReconcilePeriod/sweepSlices, time.Millisecond), func() {
		step++
		for _, d := range l.driversWhere(func(d *driver) bool { return d.slice == step%sweepSlices }) {
			d.swept()
		}
	})
}

// swept has the node's connections read. It has all routes compared too, unless they were
// found right and since then the state has not changed and the node was sent no command.
func (d *driver) swept() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sweeps++
	d.sweeping = !d.slot.Taken() && !d.reads.Wanted() && d.routes.atRest()
	if d.sweeps%routeSweeps == 0 {
		d.read(resync.RouteSweep)
	} else {
		d.read(resync.Sweep)
	}
	if d.comparedAt < d.l.changedAt.Load() {
		d.routes.batch.MarkAllAsUnchanged()
		d.l.routes.Add(d.id)
	}
}

// repairs notes that the driver is about to mend something. If no event has led to that, the
// node has drifted, or an event was missed. d.mu is held.
func (d *target) repairs() {
	if d.sweeping {
		d.sweeping = false
		d.l.counters.sweepRepairs.Add(1)
		d.logger.Info("a sweep found that the node differs from the state")
	}
}
