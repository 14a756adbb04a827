package inbound

import (
	"net"
	"net/netip"
	"slices"
	"sync"
)

const (
	maxHandshakes = 256
	// sourceBits is the prefix length by which IPv6 clients count as one source, since one owner has a whole /64.
	sourceBits = 64
)

// handshakeLimiter bounds the connections that have not finished their TLS handshake.
//
// Refusing new connections at the limit would let one client with 256 idle connections lock every site
// out. So a new connection is always accepted, and replaces the oldest connection of the source that
// has the most.
type handshakeLimiter struct {
	mu      sync.Mutex
	pending []pendingHandshake // oldest first
}

type pendingHandshake struct {
	conn   net.Conn
	source netip.Prefix
}

func (h *handshakeLimiter) begin(conn net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pending = append(h.pending, pendingHandshake{conn, sourcePrefixOf(conn)})
	if len(h.pending) <= maxHandshakes {
		return
	}
	counts, most := map[netip.Prefix]int{}, 0
	for _, p := range h.pending {
		counts[p.source]++
		most = max(most, counts[p.source])
	}
	oldest := slices.IndexFunc(h.pending, func(p pendingHandshake) bool { return counts[p.source] == most })
	_ = h.pending[oldest].conn.Close()
	h.pending = slices.Delete(h.pending, oldest, oldest+1)
}

func (h *handshakeLimiter) end(conn net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pending = slices.DeleteFunc(h.pending, func(p pendingHandshake) bool { return p.conn == conn })
}

func (h *handshakeLimiter) closeAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.pending {
		_ = p.conn.Close()
	}
	h.pending = nil
}

func sourcePrefixOf(conn net.Conn) netip.Prefix {
	remote, _ := netip.ParseAddrPort(conn.RemoteAddr().String()) // All addresses that are not IP count as one source.
	address := remote.Addr().Unmap()
	source, _ := address.Prefix(min(address.BitLen(), sourceBits))
	return source
}
