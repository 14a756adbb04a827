package dataplane

import (
	"errors"
	"fmt"
	"slices"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

const (
	// hopLimit ends a message that goes round in circles.
	hopLimit = 64
	// copyLimit ends one that multiplies on its way.
	copyLimit = 4096
	// pathLimit is how many nodes a message passes. Copies are followed beyond it, to tell a
	// path that is too long from a circle or a missing route.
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
	var c courier
	delivery := c.deliver(d, keyOf(name))
	for _, id := range c.distant {
		delete(delivery.Arrived, id)
	}
	return delivery, nil
}

// copyOfMessage is a message on its way: at a node, come in over a port (nil: an
// application's) after some hops.
type copyOfMessage struct {
	at   *memoryDatapath
	in   *port
	hops int
}

// Share returns which part of the messages from an application on the node arrive that are
// meant for one application of the name, from 0 to 1. Deliver takes every route, as a message
// to a channel does; these take one, and take turns where a node has several.
func (w *Network) Share(from string, name *dataplanepb.Name) float64 {
	share, _ := w.Serve(from, name)
	return share
}

// Serve is Share, and also returns the full ids of the nodes at which such messages arrive. For a
// name without an instance id, these are the nodes from which a session's reply has to come back.
func (w *Network) Serve(from string, name *dataplanepb.Name) (share float64, by []string) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	if d := w.datapaths[from]; d != nil && d.running {
		share = d.share(keyOf(name), nil, pathLimit, &by)
	}
	return share, by
}

// share follows messages that came in over a port and may pass that many nodes yet.
func (d *memoryDatapath) share(key nameKey, in *port, nodes int, by *[]string) float64 {
	if nodes == 0 {
		return 0
	}
	next, served := d.choices(key, in)
	if served {
		*by = append(*by, d.fullID)
		return 1
	}
	sum := 0.0
	for _, p := range next {
		if !p.silent {
			sum += p.other.owner.share(key, p.other, nodes-1, by)
		}
	}
	return sum / float64(max(1, len(next)))
}

// choices returns the ports that take turns for a message to one application, or that the node serves it.
// A node prefers an application in its process, then links, then peers, then a connected application.
func (d *memoryDatapath) choices(key nameKey, in *port) (next []*port, served bool) {
	if slices.ContainsFunc(d.table.matches(key), func(e *entry) bool { return e.local > 0 }) {
		return nil, true
	}
	var c courier
	served = c.forward(d, key, in)
	if slices.ContainsFunc(c.next, func(p *port) bool { return p.view.Type == remote }) {
		c.next = slices.DeleteFunc(c.next, func(p *port) bool { return p.view.Type != remote })
	}
	return c.next, served && len(c.next) == 0
}

// courier carries one message after another, with the memory of the one before.
type courier struct {
	pending []copyOfMessage
	next    []*port
	arrived map[string]int
	distant []string // nodes that the message came to only after pathLimit others
	forked  bool     // a node had more than one place for the message
}

// deliver carries one message. Its result is valid until the next call. mu of the
// network is held.
func (c *courier) deliver(from *memoryDatapath, key nameKey) Delivery {
	if c.arrived == nil {
		c.arrived = make(map[string]int)
	}
	clear(c.arrived)
	c.distant, c.forked = c.distant[:0], false
	c.pending = append(c.pending[:0], copyOfMessage{at: from})
	for handled := 0; handled < len(c.pending); handled++ {
		message := c.pending[handled]
		if message.hops >= hopLimit || handled >= copyLimit {
			return Delivery{Arrived: c.arrived, Looped: true}
		}
		if c.forward(message.at, key, message.in) {
			if c.arrived[message.at.fullID]++; message.hops >= pathLimit && c.arrived[message.at.fullID] == 1 {
				c.distant = append(c.distant, message.at.fullID)
			}
		}
		c.forked = c.forked || len(c.next) > 1
		for _, p := range c.next {
			if !p.silent {
				c.pending = append(c.pending, copyOfMessage{at: p.other.owner, in: p.other, hops: message.hops + 1})
			}
		}
	}
	return Delivery{Arrived: c.arrived}
}

// forward says what a node does with a message that came in over a port: whether
// an application of its own gets it, and in next over which ports it goes on. It
// never goes back where it came from, nor from one peer to another, since all
// peers have it from the first.
func (c *courier) forward(d *memoryDatapath, key nameKey, in *port) (arrived bool) {
	c.next = c.next[:0]
	for _, e := range d.table.matches(key) {
		arrived = arrived || e.apps() > 0
		for p := range e.ports() {
			if p != in && p.other != nil && !slices.Contains(c.next, p) {
				c.next = append(c.next, p)
			}
		}
	}
	if in != nil && in.view.Type == peer {
		return arrived
	}
	for _, t := range d.exchange.matches(key) {
		for _, p := range d.peers {
			if p.heard(t) && !slices.Contains(c.next, p) {
				c.next = append(c.next, p)
			}
		}
	}
	for _, p := range d.peers {
		if len(p.kept) > 0 && len(p.kept.matches(key)) > 0 && !slices.Contains(c.next, p) {
			c.next = append(c.next, p)
		}
	}
	return arrived
}
