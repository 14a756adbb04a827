package budget

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/pires/go-proxyproto"
)

// ipv6HostBits is the length of the IPv6 prefix that identifies a host: one machine usually has a whole /64.
const ipv6HostBits = 64

// errHostShare ends a connection whose host has too many connections open.
var errHostShare = errors.New("the host has too many connections")

// Proxies describes the proxies that connect to a listener on behalf of other hosts. The limits per
// host do not apply to them.
type Proxies struct {
	Networks []netip.Prefix
	// Protocol is true if the proxies begin each connection with a PROXY protocol header, version 1 or
	// 2. The header is then required, since otherwise a client could send a forged header through a
	// proxy.
	Protocol bool
	// NoHeader, if not nil, is called when a proxy's connection lacks the header. It must not block.
	NoHeader func(proxy netip.Addr)
}

func ipOf(addr net.Addr) netip.Addr {
	tcp, _ := addr.(*net.TCPAddr)
	return tcp.AddrPort().Addr().Unmap().WithZone("")
}

func (p Proxies) includes(addr net.Addr) bool {
	return slices.ContainsFunc(p.Networks, func(network netip.Prefix) bool { return network.Contains(ipOf(addr)) })
}

// withClientAddress returns a connection whose remote address is the client's. For a connection from a proxy,
// RemoteAddr and Read block until the PROXY header has arrived.
func (p Proxies) withClientAddress(conn net.Conn) net.Conn {
	if !p.Protocol || !p.includes(conn.RemoteAddr()) {
		return conn
	}
	return proxiedConn{proxyproto.NewConn(conn, proxyproto.WithPolicy(proxyproto.REQUIRE),
		proxyproto.SetReadHeaderTimeout(idleTimeout), proxyproto.ValidateHeader(requireTCPHeader)), p.NoHeader}
}

// requireTCPHeader rejects a PROXY header with addresses other than TCP. A caller must not appear to
// come from a Unix socket, since such callers are trusted.
func requireTCPHeader(header *proxyproto.Header) error {
	if _, _, tcp := header.TCPAddrs(); !tcp && !header.Command.IsLocal() {
		return proxyproto.ErrUnsupportedAddressFamilyAndProtocol
	}
	return nil
}

// proxiedConn is a connection that must begin with a PROXY protocol header.
type proxiedConn struct {
	net.Conn
	onMissingHeader func(proxy netip.Addr)
}

// Read implements net.Conn.
func (c proxiedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	return n, c.reportMissingHeader(err)
}

// Write implements net.Conn. Like Read, it waits for the PROXY header.
func (c proxiedConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	return n, c.reportMissingHeader(err)
}

func (c proxiedConn) reportMissingHeader(err error) error {
	if errors.Is(err, proxyproto.ErrNoProxyProtocol) && c.onMissingHeader != nil {
		c.onMissingHeader(ipOf(c.RemoteAddr()))
	}
	return err
}

// hostKeyOf returns the key under which an address counts for the limits per host, or "" if the address is exempt.
func (p Proxies) hostKeyOf(addr net.Addr) string {
	switch ip := ipOf(addr); {
	case !ip.IsValid() || p.includes(addr):
		return ""
	case ip.Is6():
		return netip.PrefixFrom(ip, ipv6HostBits).Masked().String()
	default:
		return ip.String()
	}
}

// Host returns the key under which a gRPC call counts for the limits per host. It is "" for a proxy and
// on a Unix socket.
func Host(ctx context.Context) string {
	if conn := connOf(ctx); conn != nil {
		return conn.hostKey()
	}
	return ""
}

// ShareAmongHosts limits each host to three quarters of the connections and closes any beyond that, so
// that other hosts can still connect. Do not use it on the port for nodes, since a node whose
// connection is closed may be lost (protocol A1). Call it before Listen.
func (c *Connections) ShareAmongHosts() *Connections {
	c.connsPerHost = NewQuota(max(1, c.maxConns-c.Reserve()))
	return c
}

// acquireHostShare counts the connection towards its host's limit. It runs at the first read, since
// Accept must not wait for a proxy's header.
func (c *Conn) acquireHostShare() error {
	release, ok := c.tracker.connsPerHost.TryAcquire(c.hostKey())
	c.tracker.mu.Lock()
	defer c.tracker.mu.Unlock()
	if !ok {
		c.tracker.counters.OverShare++
		return errHostShare
	}
	if _, open := c.tracker.open[c]; !open {
		release()
		return net.ErrClosed
	}
	c.releaseHostShare = release
	return nil
}
