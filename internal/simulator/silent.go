package simulator

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// silenceTimeout is how long a node without a keepalive takes to close a silent connection.
const silenceTimeout = 140 * time.Second

const (
	// podRemovalDelay is how long Kubernetes takes to remove a pod whose machine has lost power.
	podRemovalDelay = 50 * time.Second
	// peerAckTimeout is how long a node waits for its peers to acknowledge a changed route.
	peerAckTimeout = 5 * time.Second
)

// Silence makes the connections with a link id drop all traffic, as a NAT does that has lost their
// mapping, and reports whether there was such a connection. Each end detects the silence by itself.
func (w *Network) Silence(linkID string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.silenceLinks(func(p *connEnd) bool { return p.info.LinkID == linkID })
}

// Block makes a firewall drop all traffic between two groups or, if on is false, pass it again.
func (w *Network) Block(a, b string, on bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.blockedGroupPairs[[2]string{a, b}], w.blockedGroupPairs[[2]string{b, a}] = on, on
	w.silenceLinks(func(p *connEnd) bool { return w.blockedGroupPairs[[2]string{p.owner.group, p.farEnd.owner.group}] })
}

// silenceLinks silences each link that has an end for which chosen returns true, and reports whether
// there was such a link. w.mu is held.
func (w *Network) silenceLinks(chosen func(*connEnd) bool) (found bool) {
	for _, d := range w.datapaths {
		for _, p := range d.connsByID {
			if p.info.Type != remote || p.farEnd == nil || p.silent || !chosen(p) {
				continue
			}
			found = true
			for _, end := range []*connEnd{p, p.farEnd} {
				end.silent = true
				time.AfterFunc(cmp.Or(end.keepalive, silenceTimeout), func() {
					w.mu.Lock()
					defer w.mu.Unlock()
					w.closeConn(end)
				})
			}
		}
	}
	return found
}

// PowerOff ends the node's process without any packet to its control planes or to the far ends of its
// links. Until the next Start, a dial to the node gets no answer.
func (n *Node) PowerOff() {
	if c := n.process.Load(); c != nil {
		c.poweredOff.Store(true)
	}
	d, w := n.datapath, n.datapath.network
	w.mu.Lock()
	w.poweredOffAddrs[d.externalAddr], n.poweredOffAt = true, time.Now()
	w.silenceLinks(func(p *connEnd) bool { return p.owner == d })
	w.mu.Unlock()
	n.Kill()
}

// awaitPeers simulates the wait for the peers' acknowledgements after a change of routes, which is
// already in effect. The wait times out if the node still counts a dead sibling as its peer.
func (c *controller) awaitPeers() {
	if c.node.options.NoPeerKeepalive && c.node.datapath.network.hasDeadPod(c.node.Group()) {
		sleep.For(c.ctx, peerAckTimeout)
	} else if roundTrip := c.peerRoundTrip(); roundTrip > 0 {
		sleep.For(c.ctx, roundTrip)
	}
}

// peerRoundTrip returns the simulated round trip to the node's peers, or 0 for a node without peers.
func (c *controller) peerRoundTrip() time.Duration {
	late, d := c.node.withdrawalDelays.Load(), c.node.datapath
	if late == nil {
		return 0
	}
	d.network.mu.RLock()
	defer d.network.mu.RUnlock()
	if len(d.peerConns) == 0 {
		return 0
	}
	return late.EachName
}

func (w *Network) hasDeadPod(group string) bool {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for _, n := range w.nodes {
		if n.Group() == group && !n.datapath.running && time.Since(n.poweredOffAt) < podRemovalDelay {
			return true
		}
	}
	return false
}

// SpoilCertificate makes the node present a certificate that no other node trusts or, if on is false, a
// good one again.
func (n *Node) SpoilCertificate(on bool) {
	w := n.datapath.network
	w.mu.Lock()
	defer w.mu.Unlock()
	n.datapath.certUntrusted = on
}

// dropsDial reports whether a dial gets no answer at all.
func (w *Network) dropsDial(from *memoryDatapath, config ClientConfig) bool {
	w.mu.RLock()
	defer w.mu.RUnlock()
	target := w.listenerByAddr[config.address()]
	return w.poweredOffAddrs[config.address()] || from.proxied && !config.usesNodeSettings ||
		target != nil && w.blockedGroupPairs[[2]string{from.group, target.group}]
}

// Reach returns nil if the node's machine can reach a link's endpoint, given as a URL. It makes no
// link. Where a dial would get no answer at all, it blocks until the context ends.
func (n *Node) Reach(ctx context.Context, endpoint string) error {
	d, w, config := n.datapath, n.datapath.network, ClientConfig{Endpoint: endpoint}
	if w.dropsDial(d, config) {
		<-ctx.Done()
		return fmt.Errorf("%s: %w", endpoint, ErrUnreachable)
	}
	if !sleep.For(ctx, w.dialTime) {
		return ctx.Err()
	}
	w.mu.RLock()
	defer w.mu.RUnlock()
	if target := w.listenerByAddr[config.address()]; target == nil || target.refusesConnections {
		return fmt.Errorf("%s: %w", endpoint, ErrUnreachable)
	}
	return nil
}

// powerLossConn is a connection to a control plane that goes silent when the node's machine loses power.
type powerLossConn struct {
	net.Conn
	poweredOff *atomic.Bool
}

func (c powerLossConn) Write(data []byte) (int, error) {
	if c.poweredOff.Load() {
		return len(data), nil
	}
	return c.Conn.Write(data)
}

// SetReadDeadline does nothing after a loss of power. Close then ends reads by an expired deadline,
// which must not be replaced.
func (c powerLossConn) SetReadDeadline(t time.Time) error {
	if c.poweredOff.Load() {
		return nil
	}
	return c.Conn.SetReadDeadline(t)
}

func (c powerLossConn) Close() error {
	if !c.poweredOff.Load() {
		return c.Conn.Close()
	}
	time.AfterFunc(silenceTimeout, func() { _ = c.Conn.Close() })
	return c.Conn.SetReadDeadline(time.Now())
}
