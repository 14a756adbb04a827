package budget

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/pires/go-proxyproto"
)

// ipv6HostBits of an IPv6 address name a host: one machine usually has a whole /64.
const ipv6HostBits = 64

// errHostShare ends a connection.
var errHostShare = errors.New("the host has too many connections")

// Proxies connect to a listener for other hosts. The limits per host do not apply to them.
type Proxies struct {
	Networks []netip.Prefix
	// Protocol: they begin each connection with a header of the PROXY protocol, version 1
	// or 2. The header is required, or a client could send its own through a proxy.
	Protocol bool
	// NoHeader, if not nil, is told of a proxy that sent none. It must not block.
	NoHeader func(proxy netip.Addr)
}

func ipOf(addr net.Addr) netip.Addr {
	tcp, _ := addr.(*net.TCPAddr)
	return tcp.AddrPort().Addr().Unmap().WithZone("")
}

func (p Proxies) contain(addr net.Addr) bool {
	return slices.ContainsFunc(p.Networks, func(network netip.Prefix) bool { return network.Contains(ipOf(addr)) })
}

// unwrap returns a connection whose remote address is the client's. That of a proxy blocks
// in RemoteAddr and Read until the header has come.
func (p Proxies) unwrap(conn net.Conn) net.Conn {
	if !p.Protocol || !p.contain(conn.RemoteAddr()) {
		return conn
	}
	return proxied{proxyproto.NewConn(conn, proxyproto.WithPolicy(proxyproto.REQUIRE),
		proxyproto.SetReadHeaderTimeout(openTimeout), proxyproto.ValidateHeader(onlyTCP)), p.NoHeader}
}

// onlyTCP refuses a header that names a Unix socket, whose callers are trusted.
func onlyTCP(header *proxyproto.Header) error {
	if _, _, tcp := header.TCPAddrs(); !tcp && !header.Command.IsLocal() {
		return proxyproto.ErrUnsupportedAddressFamilyAndProtocol
	}
	return nil
}

// proxied is a connection that has to begin with a header.
type proxied struct {
	net.Conn
	noHeader func(proxy netip.Addr)
}

// Read implements net.Conn.
func (c proxied) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	return n, c.report(err)
}

// Write implements net.Conn. It waits for the header too.
func (c proxied) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	return n, c.report(err)
}

func (c proxied) report(err error) error {
	if errors.Is(err, proxyproto.ErrNoProxyProtocol) && c.noHeader != nil {
		c.noHeader(ipOf(c.RemoteAddr()))
	}
	return err
}

// hostOf returns the host that limits count for an address, "" if it is exempt.
func (p Proxies) hostOf(addr net.Addr) string {
	switch ip := ipOf(addr); {
	case !ip.IsValid() || p.contain(addr):
		return ""
	case ip.Is6():
		return netip.PrefixFrom(ip, ipv6HostBits).Masked().String()
	default:
		return ip.String()
	}
}

// Host returns the host whose limits a call counts for. It is "" for a proxy and on a Unix
// socket.
func Host(ctx context.Context) string {
	if conn := connOf(ctx); conn != nil {
		return conn.host()
	}
	return ""
}

// ShareAmongHosts closes new connections of a host that has three quarters of all, so that
// other hosts still get in. It is not for nodes, which a closed connection loses
// (protocol A1). Call it before Listen.
func (c *Connections) ShareAmongHosts() *Connections {
	c.perHost = NewQuota(max(1, c.limit-c.Reserve()))
	return c
}

// takeShare counts a connection for its host. It runs at the first read, since Accept must
// not wait for a proxy's header.
func (c *Conn) takeShare() error {
	release, ok := c.of.perHost.TryAcquire(c.host())
	c.of.mu.Lock()
	defer c.of.mu.Unlock()
	if !ok {
		c.of.counters.OverShare++
		return errHostShare
	}
	if _, open := c.of.open[c]; !open {
		release()
		return net.ErrClosed
	}
	c.releaseShare = release
	return nil
}
