package simulator

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// subscriptionTimeout bounds how long a controller waits for the datapath to acknowledge a subscription.
const subscriptionTimeout = 30 * time.Second

var errSubscriptionTimeout = errors.New("subscription ack timed out")

// HoldSubscriptions makes the node's datapath stop acknowledging its controller's subscription
// requests. The controller waits, and reports each request as failed.
func (n *Node) HoldSubscriptions(on bool) { n.datapathGate.setShut(on) }

// subscriptionDeadline returns the deadline for a subscription request that is made now.
func (c *controller) subscriptionDeadline() time.Time { return time.Now().Add(subscriptionTimeout) }

// awaitDatapath blocks until the datapath answers. It returns errSubscriptionTimeout if until passes first.
func (c *controller) awaitDatapath(until time.Time) error {
	if c.node.datapathGate.isOpen() {
		return c.ctx.Err()
	}
	ctx, cancel := context.WithDeadline(c.ctx, until)
	defer cancel()
	err := c.node.datapathGate.waitOpen(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		return errSubscriptionTimeout
	}
	return err
}

// SetEndpoints changes the endpoints of a stopped node, as a new configuration does. It returns
// ErrRunning if the node is running.
func (n *Node) SetEndpoints(endpoint, external string) error {
	n.lifecycleMu.Lock()
	defer n.lifecycleMu.Unlock()
	if n.process.Load() != nil {
		return fmt.Errorf("node %s: %w", n.ID(), ErrRunning)
	}
	w := n.datapath.network
	w.mu.Lock()
	defer w.mu.Unlock()
	n.options.Endpoint, n.options.ExternalEndpoint = endpoint, external
	n.datapath.internalAddr, n.datapath.externalAddr = normalizeEndpoint(endpoint), normalizeEndpoint(external)
	return nil
}

// ExternalEndpoint is the endpoint that nodes of other groups can dial; empty if
// there is none.
func (n *Node) ExternalEndpoint() string {
	n.lifecycleMu.Lock()
	defer n.lifecycleMu.Unlock()
	return n.options.ExternalEndpoint
}

// Break ends the connections with a link id, as a broken network does, and
// reports whether there was one. Neither end dials again by itself.
func (w *Network) Break(linkID string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	broken := false
	for _, d := range w.datapaths {
		for _, p := range d.sortedConns() {
			if p.info.LinkID == linkID && p.info.Type == remote && p.info.Direction == outgoing {
				w.closeConn(p)
				broken = true
			}
		}
	}
	return broken
}

// Forget makes the node silently lose every route that it was told to set. Its links stay.
func (n *Node) Forget() {
	if c := n.process.Load(); c != nil {
		c.forgetRoutes()
		n.datapath.forgetRoutes()
	}
}

func (c *controller) forgetRoutes() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.trackedRoutes)
}

func (d *memoryDatapath) forgetRoutes() {
	d.network.mu.Lock()
	defer d.network.mu.Unlock()
	for _, p := range d.connsByID {
		if p.info.Type != remote {
			continue
		}
		for e := range p.tableEntries { // map order is fine here: the observer is not notified
			for _, r := range e.subscriptions {
				if r.conn == p {
					d.withdraw(e.name, r.id)
				}
			}
			e.removeSubscriptionsOf(p)
			d.syncEntry(e)
		}
		clear(p.tableEntries)
	}
}

// Duplicates lists the routes over links that a node was told to set twice on one
// connection: one of the two can never be deleted.
func (w *Network) Duplicates() []Leftover {
	w.mu.RLock()
	defer w.mu.RUnlock()
	var doubled []Leftover
	for _, d := range w.runningDatapaths() {
		for _, e := range d.table.sorted() {
			for i, r := range e.subscriptions { // the subscriptions of one connection are adjacent
				if r.conn.info.Type == remote && i > 0 && e.subscriptions[i-1].conn == r.conn {
					doubled = append(doubled, Leftover{Node: d.fullID, Name: FormatName(e.name)})
				}
			}
		}
	}
	return doubled
}
