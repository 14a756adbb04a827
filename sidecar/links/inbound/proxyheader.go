package inbound

import (
	"bufio"
	"errors"
	"net"
	"sync"

	"github.com/pires/go-proxyproto"
)

// proxyHeaderBytes is the size of the read buffer. The longest PROXY header of version 1 must fit into it whole.
const proxyHeaderBytes = 256

// withoutProxyHeader wraps conn to skip the PROXY protocol header that a load balancer may send first.
// The client address in it is ignored, since a neighbour is admitted only by its key. So the balancer's
// address need not be configured as trusted.
func withoutProxyHeader(conn net.Conn) net.Conn {
	received := bufio.NewReaderSize(conn, proxyHeaderBytes)
	return &proxyHeaderConn{Conn: conn, reader: received, skipHeader: sync.OnceValue(func() error {
		if _, err := proxyproto.Read(received); !errors.Is(err, proxyproto.ErrNoProxyProtocol) {
			return err
		}
		return nil
	})}
}

// proxyHeaderConn skips a PROXY header in its first Read, so that the handshake's deadline applies to it.
type proxyHeaderConn struct {
	net.Conn
	reader     *bufio.Reader
	skipHeader func() error
}

func (c *proxyHeaderConn) Read(p []byte) (int, error) {
	if err := c.skipHeader(); err != nil {
		return 0, err
	}
	return c.reader.Read(p)
}
