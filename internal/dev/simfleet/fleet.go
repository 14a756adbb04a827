package simfleet

import (
	"context"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/dataplane"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// attachGap is longer than a sidecar pauses between two attempts.
	attachGap    = 5 * time.Second
	pollInterval = 50 * time.Millisecond
)

// Fleet is a simulated fleet with sidecars. A sidecar outlives its node, and so tells the cluster
// when that is killed.
type Fleet struct {
	*dataplane.Fleet
	sidecars map[string]*companion
}

// New makes stopped nodes, and starts their sidecars. The caller must close the fleet.
func New(options dataplane.FleetOptions, cluster Cluster) (*Fleet, error) {
	f := &Fleet{sidecars: map[string]*companion{}}
	options.Network = dataplane.NewNetwork(dataplane.NetworkOptions{})
	messages := &carrier{network: options.Network}
	options.Adjust = func(node *dataplane.NodeOptions) {
		id := node.Group + "/" + node.ID
		f.sidecars[id] = startCompanion(cluster, messages.opener(id))
		node.Servers, node.Dialer = []dataplane.Server{{"sidecar"}}, f.sidecars[id].dial
	}
	var err error
	if f.Fleet, err = dataplane.NewFleet(options); err != nil {
		f.stopSidecars()
		return nil, err
	}
	return f, nil
}

// WaitAttached waits until the cluster serves all nodes that run, which a node's own registration
// does not show. It gives up when no more follow, since a limit or an eviction may keep some out.
func (f *Fleet) WaitAttached(ctx context.Context) {
	for fewest, since := len(f.sidecars), time.Now(); time.Since(since) < attachGap; {
		waiting := 0
		for _, node := range f.Nodes() {
			if node.Phase() != dataplane.Stopped && !f.sidecars[node.ID()].Status().Attached {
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
