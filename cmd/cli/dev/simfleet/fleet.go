package simfleet

import (
	"context"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// attachTimeout is how long to wait for the next sidecar to attach to a replica. It is longer than
	// a sidecar's delay between two attempts.
	attachTimeout = 5 * time.Second
	pollInterval  = 50 * time.Millisecond
)

// Fleet is a simulated fleet with sidecars. A sidecar outlives its node, and so reports to the cluster
// when the node is killed.
type Fleet struct {
	*simulator.Fleet
	sidecars map[string]*memorySidecar
}

// New makes stopped nodes, and starts their sidecars. The caller must close the fleet.
func New(options simulator.FleetOptions, cluster Cluster) (*Fleet, error) {
	f := &Fleet{sidecars: map[string]*memorySidecar{}}
	options.Network = simulator.NewNetwork(simulator.NetworkOptions{})
	messages := &pingRouter{network: options.Network}
	options.Adjust = func(node *simulator.NodeOptions) {
		id := node.Group + "/" + node.ID
		f.sidecars[id] = startMemorySidecar(cluster, messages.opener(id))
		node.Servers, node.Dialer = []simulator.Server{{"sidecar"}}, f.sidecars[id].dial
	}
	var err error
	if f.Fleet, err = simulator.NewFleet(options); err != nil {
		f.stopSidecars()
		return nil, err
	}
	return f, nil
}

// WaitAttached waits until the sidecars of all running nodes are attached to a replica, which a node's
// own registration does not show. It gives up after attachTimeout without progress, since a limit or an
// eviction may keep some nodes out.
func (f *Fleet) WaitAttached(ctx context.Context) {
	for fewest, since := len(f.sidecars), time.Now(); time.Since(since) < attachTimeout; {
		waiting := 0
		for _, node := range f.Nodes() {
			if node.Phase() != simulator.Stopped && !f.sidecars[node.ID()].Status().Attached {
				waiting++
			}
		}
		if waiting < fewest {
			fewest, since = waiting, time.Now()
		}
		if waiting == 0 || !sleep.For(ctx, pollInterval) {
			return
		}
	}
}

// Close ends the nodes and their sidecars.
func (f *Fleet) Close() {
	f.Fleet.Close()
	f.stopSidecars()
}

func (f *Fleet) stopSidecars() {
	var stopping sync.WaitGroup
	for _, each := range f.sidecars {
		stopping.Go(each.stop)
	}
	stopping.Wait()
}
