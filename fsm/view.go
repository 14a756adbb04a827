package fsm

import (
	"sync"

	"github.com/slim-cp/slim-cp/fsm/topology"
)

// View is the whole state at one log index. It is immutable, and any number of goroutines may use it
// for any length of time. An old view retains the old version of every record that has changed since.
type View struct {
	tables

	// copyMu guards copying the tables, which writes to them in a way that readers do not see.
	copyMu sync.Mutex
	// graphWithDepartedOnce builds graphWithDepartedCache when a listing first needs it.
	graphWithDepartedOnce  sync.Once
	graphWithDepartedCache *topology.Graph
	// forwardersCache caches the results of connectedForwarders, by forest.
	forwardersCache sync.Map
}

// Snapshot returns the view as a snapshot to be written.
func (v *View) Snapshot() *Snapshot { return &Snapshot{tables: v.tables} }
