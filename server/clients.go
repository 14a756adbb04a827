package server

import (
	"crypto/x509"
	"fmt"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/auth"
)

// clients are the open connections of a listener that came with a certificate. A connection
// outlives its certificate and the trust in its authority, so that a mistake would show only
// when a replica restarts and all its nodes come again.
type clients struct {
	mu   sync.Mutex
	open map[*clientConn][]*x509.Certificate
}

// clientConn is a connection that its clients know until it is closed.
type clientConn struct {
	net.Conn
	clients *clients
}

func (c *clients) track(conn net.Conn, chain []*x509.Certificate) net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		c.open = map[*clientConn][]*x509.Certificate{}
	}
	tracked := &clientConn{conn, c}
	c.open[tracked] = chain
	return tracked
}

// Close implements net.Conn.
func (c *clientConn) Close() error {
	c.clients.mu.Lock()
	delete(c.clients.open, c)
	c.clients.mu.Unlock()
	return c.Conn.Close()
}

// stranded says how many clients could not connect again and names one, "" if all could.
func (c *clients) stranded(security *auth.Security, now time.Time) string {
	c.mu.Lock()
	open := maps.Clone(c.open)
	c.mu.Unlock()
	count, example := 0, ""
	vouched := map[[2]string]bool{} // by issuer, so that a fleet costs a few signatures
	for conn, chain := range open {
		leaf, why := chain[0], "has expired"
		if !now.After(leaf.NotAfter) {
			issuer := [2]string{string(leaf.RawIssuer), string(leaf.AuthorityKeyId)}
			if _, known := vouched[issuer]; !known {
				vouched[issuer] = security.VouchesFor(chain, now)
			}
			if vouched[issuer] {
				continue
			}
			why = fmt.Sprintf("is by %.100q, which tls.client_ca no longer vouches for", leaf.Issuer)
		}
		count++
		example = max(example, fmt.Sprintf("the certificate %.100q from %s %s", leaf.Subject, conn.RemoteAddr(), why))
	}
	if count == 0 {
		return ""
	}
	return fmt.Sprintf("%d of its clients could not connect again: %s", count, example)
}
