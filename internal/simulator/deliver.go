package simulator

import (
	"errors"
	"fmt"
	"slices"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

const (
	// hopLimit is the number of hops after which a message counts as looping.
	hopLimit = 64
	// copyLimit is the number of copies after which a message counts as looping.
	copyLimit = 4096
	// pathLimit is the most nodes that a message may pass. The simulation follows copies beyond it, to
	// distinguish a path that is too long from a loop or a missing route.
	pathLimit = 6
)

// ErrNodeDown reports a sender whose process does not run.
var ErrNodeDown = errors.New("node is not running")

// Delivery is where one message arrived.
type Delivery struct {
	Arrived map[string]int // by full node id: arrivals at a node with a subscribed application
	Looped  bool           // the message was still under way at the hop or copy limit
}

// Deliver sends one message to the name from an application on the node, and
// forwards it by the nodes' tables as they are now.
func (w *Network) Deliver(from string, name *dataplanepb.Name) (Delivery, error) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	d := w.datapaths[from]
	if d == nil || !d.running {
		return Delivery{}, fmt.Errorf("%w: %q", ErrNodeDown, from)
	}
	var c messageTracer
	delivery := c.deliver(d, keyOf(name))
	for _, id := range c.tooFarNodes {
		delete(delivery.Arrived, id)
	}
	return delivery, nil
}

// messageCopy is one copy of a message in transit: the node that it is at, the connection that it came
// in on (nil if from an application), and its hops so far.
type messageCopy struct {
	node   *memoryDatapath
	inConn *connEnd
	hops   int
}

// Share returns the fraction, from 0 to 1, of unicast messages that arrive when an application on node
// from sends them to the name. A unicast message follows one route, chosen round robin where a node has
// several. Deliver, in contrast, follows every route, as a message to a channel does.
func (w *Network) Share(from string, name *dataplanepb.Name) float64 {
	share, _ := w.Serve(from, name)
	return share
}

// Serve returns the fraction of unicast messages that arrive, as Share does, and the full ids of the
// nodes at which they arrive. For a name without an instance id, these are the nodes from which a
// session's reply has to come back.
func (w *Network) Serve(from string, name *dataplanepb.Name) (share float64, by []string) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	if d := w.datapaths[from]; d != nil && d.running {
		share = d.deliveredShare(keyOf(name), nil, pathLimit, &by)
	}
	return share, by
}

// deliveredShare returns the fraction of unicast messages to key that reach an application, starting at
// this node. The messages came in over the connection in, and may pass at most the given number of
// nodes. It appends to *by the full ids of the nodes at which they arrive.
func (d *memoryDatapath) deliveredShare(key nameKey, in *connEnd, nodes int, by *[]string) float64 {
	if nodes == 0 {
		return 0
	}
	next, served := d.unicastNextHops(key, in)
	if served {
		*by = append(*by, d.fullID)
		return 1
	}
	sum := 0.0
	for _, p := range next {
		if !p.silent {
			sum += p.farEnd.owner.deliveredShare(key, p.farEnd, nodes-1, by)
		}
	}
	return sum / float64(max(1, len(next)))
}

// unicastNextHops returns the connections among which the node chooses, round robin, for a unicast
// message. served is true if the node delivers the message to its own application instead. A node
// prefers an application in its process, then links, then peers, then a connected application.
func (d *memoryDatapath) unicastNextHops(key nameKey, in *connEnd) (next []*connEnd, served bool) {
	if slices.ContainsFunc(d.table.matches(key), func(e *tableEntry) bool { return e.localApps > 0 }) {
		return nil, true
	}
	var c messageTracer
	served = c.forwardAtNode(d, key, in)
	if slices.ContainsFunc(c.nextHops, func(p *connEnd) bool { return p.info.Type == remote }) {
		c.nextHops = slices.DeleteFunc(c.nextHops, func(p *connEnd) bool { return p.info.Type != remote })
	}
	return c.nextHops, served && len(c.nextHops) == 0
}

// messageTracer follows messages through the nodes' tables, one after another, and reuses its buffers.
type messageTracer struct {
	pending     []messageCopy
	nextHops    []*connEnd
	arrived     map[string]int
	tooFarNodes []string // nodes that the message reached only after passing pathLimit others
	forked      bool     // some node forwarded the message over more than one connection
}

// deliver follows one message along every route. Its result is valid until the next call. The network's
// mu is held.
func (c *messageTracer) deliver(from *memoryDatapath, key nameKey) Delivery {
	if c.arrived == nil {
		c.arrived = make(map[string]int)
	}
	clear(c.arrived)
	c.tooFarNodes, c.forked = c.tooFarNodes[:0], false
	c.pending = append(c.pending[:0], messageCopy{node: from})
	for handled := 0; handled < len(c.pending); handled++ {
		message := c.pending[handled]
		if message.hops >= hopLimit || handled >= copyLimit {
			return Delivery{Arrived: c.arrived, Looped: true}
		}
		if c.forwardAtNode(message.node, key, message.inConn) {
			if c.arrived[message.node.fullID]++; message.hops >= pathLimit && c.arrived[message.node.fullID] == 1 {
				c.tooFarNodes = append(c.tooFarNodes, message.node.fullID)
			}
		}
		c.forked = c.forked || len(c.nextHops) > 1
		for _, p := range c.nextHops {
			if !p.silent {
				c.pending = append(c.pending, messageCopy{node: p.farEnd.owner, inConn: p.farEnd, hops: message.hops + 1})
			}
		}
	}
	return Delivery{Arrived: c.arrived}
}

// forwardAtNode simulates node d's handling of a message that came in over the connection in. It
// reports whether an application of d receives the message, and sets c.nextHops to the connections that
// d sends it on. A message never goes back the way it came, nor from one peer to another, since the
// first peer has sent it to all.
func (c *messageTracer) forwardAtNode(d *memoryDatapath, key nameKey, in *connEnd) (arrived bool) {
	c.nextHops = c.nextHops[:0]
	for _, e := range d.table.matches(key) {
		arrived = arrived || e.appCount() > 0
		for p := range e.conns() {
			if p != in && p.farEnd != nil && !slices.Contains(c.nextHops, p) {
				c.nextHops = append(c.nextHops, p)
			}
		}
	}
	if in != nil && in.info.Type == peer {
		return arrived
	}
	for _, t := range d.peerNames.matches(key) {
		for _, p := range d.peerConns {
			if p.hasLearned(t) && !slices.Contains(c.nextHops, p) {
				c.nextHops = append(c.nextHops, p)
			}
		}
	}
	for _, p := range d.peerConns {
		if len(p.peerRoutes) > 0 && len(p.peerRoutes.matches(key)) > 0 && !slices.Contains(c.nextHops, p) {
			c.nextHops = append(c.nextHops, p)
		}
	}
	return arrived
}
