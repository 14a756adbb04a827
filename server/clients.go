package server

import (
	"crypto/x509"
	"fmt"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/auth"
)

// clientCertTracker tracks a listener's open connections whose client presented a certificate. A
// connection stays open when its certificate expires or its CA is no longer trusted. So without
// tracking, that would show only when a replica restarts and all its nodes reconnect.
type clientCertTracker struct {
	mu           sync.Mutex
	chainsByConn map[*clientConn][]*x509.Certificate
}

// clientConn is a connection that stays in a clientCertTracker until it is closed.
type clientConn struct {
	net.Conn
	tracker *clientCertTracker
}

func (c *clientCertTracker) track(conn net.Conn, chain []*x509.Certificate) net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.chainsByConn == nil {
		c.chainsByConn = map[*clientConn][]*x509.Certificate{}
	}
	tracked := &clientConn{conn, c}
	c.chainsByConn[tracked] = chain
	return tracked
}

// Close implements net.Conn.
func (c *clientConn) Close() error {
	c.tracker.mu.Lock()
	delete(c.tracker.chainsByConn, c)
	c.tracker.mu.Unlock()
	return c.Conn.Close()
}

// reconnectWarning returns a text that counts the clients whose certificates would be refused on a new
// connection, and names one. It returns "" if there are none.
func (c *clientCertTracker) reconnectWarning(security *auth.Security, now time.Time) string {
	c.mu.Lock()
	open := maps.Clone(c.chainsByConn)
	c.mu.Unlock()
	count, example := 0, ""
	vouched := map[[2]string]bool{} // whether an issuer is trusted; cached, so that a whole fleet costs few signature checks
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
