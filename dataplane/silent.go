package dataplane

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// silenceTimeout is how long a node without a keepalive takes to give a silent connection up.
const silenceTimeout = 140 * time.Second

const (
	// podRemoval is how long Kubernetes takes to remove a pod whose machine has lost power.
	podRemoval = 50 * time.Second
	// peerAckTimeout is how long a node waits for its peers to acknowledge a changed route.
	peerAckTimeout = 5 * time.Second
)

// Silence makes the connections with a link id carry nothing from now on, as a NAT does that
// forgets them, and reports whether there was one. Each end finds that out by itself.
func (w *Network) Silence(linkID string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.silence(func(p *port) bool { return p.view.LinkID == linkID })
}

// Block makes a firewall drop, or pass again, what two groups send each other.
func (w *Network) Block(a, b string, on bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.blocked[[2]string{a, b}], w.blocked[[2]string{b, a}] = on, on
	w.silence(func(p *port) bool { return w.blocked[[2]string{p.owner.group, p.other.owner.group}] })
}

// silence takes the links of which one end is chosen, and reports whether there was one.
// w.mu is held.
func (w *Network) silence(chosen func(*port) bool) (found bool) {
	for _, d := range w.datapaths {
		for _, p := range d.ports {
			if p.view.Type != remote || p.other == nil || p.silent || !chosen(p) {
				continue
			}
			found = true
			for _, end := range []*port{p, p.other} {
				end.silent = true
				time.AfterFunc(cmp.Or(end.keepalive, silenceTimeout), func() {
					w.mu.Lock()
					defer w.mu.Unlock()
					w.close(end)
				})
			}
		}
	}
	return found
}

// PowerOff ends the node's process without a word to its control planes or to the other ends
// of its links. Until the next Start, a dial to it gets no answer.
func (n *Node) PowerOff() {
	if c := n.process.Load(); c != nil {
		c.powerless.Store(true)
	}
	d, w := n.datapath, n.datapath.network
	w.mu.Lock()
	w.powerless[d.external], n.poweredOff = true, time.Now()
	w.silence(func(p *port) bool { return p.owner == d })
	w.mu.Unlock()
	n.Kill()
}

// awaitPeers follows a change of routes, which is in effect already. It waits in vain if the node
// still takes a dead sibling for its peer.
func (c *controller) awaitPeers() {
	if c.node.options.NoPeerKeepalive && c.node.datapath.network.hasDeadPod(c.node.Group()) {
		sleep.For(c.ctx, peerAckTimeout)
	} else if roundTrip := c.peerRoundTrip(); roundTrip > 0 {
		sleep.For(c.ctx, roundTrip)
	}
}

// peerRoundTrip is 0 for a node without peers.
func (c *controller) peerRoundTrip() time.Duration {
	late, d := c.node.lateness.Load(), c.node.datapath
	if late == nil {
		return 0
	}
	d.network.mu.RLock()
	defer d.network.mu.RUnlock()
	if len(d.peers) == 0 {
		return 0
	}
	return late.EachName
}

func (w *Network) hasDeadPod(group string) bool {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for _, n := range w.nodes {
		if n.Group() == group && !n.datapath.running && time.Since(n.poweredOff) < podRemoval {
			return true
		}
	}
	return false
}

// SpoilCertificate makes the node show, or no longer, a certificate that no other node trusts.
func (n *Node) SpoilCertificate(on bool) {
	w := n.datapath.network
	w.mu.Lock()
	defer w.mu.Unlock()
	n.datapath.distrusted = on
}

// drops reports whether a dial gets no answer at all.
func (w *Network) drops(from *memoryDatapath, config ClientConfig) bool {
	w.mu.RLock()
	defer w.mu.RUnlock()
	target := w.listeners[config.address()]
	return w.powerless[config.address()] || from.proxied && !config.own ||
		target != nil && w.blocked[[2]string{from.group, target.group}]
}

// Reach returns nil if the URL of a link answers to the node's machine. It makes no link. Where a dial
// would get no answer at all, it blocks until the context ends.
func (n *Node) Reach(ctx context.Context, endpoint string) error {
	d, w, config := n.datapath, n.datapath.network, ClientConfig{Endpoint: endpoint}
	if w.drops(d, config) {
		<-ctx.Done()
		return fmt.Errorf("%s: %w", endpoint, ErrUnreachable)
	}
	if !sleep.For(ctx, w.dialTime) {
		return ctx.Err()
	}
	w.mu.RLock()
	defer w.mu.RUnlock()
	if target := w.listeners[config.address()]; target == nil || target.refusing {
		return fmt.Errorf("%s: %w", endpoint, ErrUnreachable)
	}
	return nil
}

// poweredConn is a connection to a control plane that falls silent with its machine.
type poweredConn struct {
	net.Conn
	powerless *atomic.Bool
}

func (c poweredConn) Write(data []byte) (int, error) {
	if c.powerless.Load() {
		return len(data), nil
	}
	return c.Conn.Write(data)
}

// SetReadDeadline keeps the deadline with which Close has ended the reads.
func (c poweredConn) SetReadDeadline(t time.Time) error {
	if c.powerless.Load() {
		return nil
	}
	return c.Conn.SetReadDeadline(t)
}

func (c poweredConn) Close() error {
	if !c.powerless.Load() {
		return c.Conn.Close()
	}
	time.AfterFunc(silenceTimeout, func() { _ = c.Conn.Close() })
	return c.Conn.SetReadDeadline(time.Now())
}
