package admin

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"sync"

	"github.com/slim-cp/slim-cp/budget"
)

// tlsHandshake is the first byte of a TLS connection. No HTTP request starts with it.
const tlsHandshake = 0x16

// dualListener accepts HTTP and HTTPS on one port. Probes have no certificate, and must be
// answered while the replica has none either.
type dualListener struct {
	net.Listener
	tls *tls.Config
}

func newDualListener(inner net.Listener, settings func(*tls.ClientHelloInfo) (*tls.Config, error)) net.Listener {
	return dualListener{inner, &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		config, err := settings(hello)
		if err != nil {
			return nil, err
		}
		config = config.Clone()
		config.NextProtos = []string{"http/1.1"}
		return config, nil
	}}}
}

// Accept implements net.Listener. It does not wait for the first byte.
func (l dualListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &dualConn{Conn: conn.(*budget.Conn), stream: sync.OnceValue(func() net.Conn {
		first := make([]byte, 1)
		if _, err := io.ReadFull(conn, first); err != nil {
			return conn // the next read fails, too
		}
		whole := replayed{conn, io.MultiReader(bytes.NewReader(first), conn)}
		if first[0] == tlsHandshake {
			return tls.Server(whole, l.tls)
		}
		return whole
	})}, nil
}

// dualConn is a connection whose first read finds out whether it uses TLS. The deadline of
// the request's headers covers that, and the handshake.
type dualConn struct {
	*budget.Conn
	stream func() net.Conn
	cancel func() // ends its requests
}

// Close also ends the request under way. net/http does not if more bytes have followed it.
func (c *dualConn) Close() error {
	c.cancel()
	return c.Conn.Close()
}

func (c *dualConn) Read(p []byte) (int, error)  { return c.stream().Read(p) }
func (c *dualConn) Write(p []byte) (int, error) { return c.stream().Write(p) }

// tlsState is nil for plaintext.
func (c *dualConn) tlsState() *tls.ConnectionState {
	if secured, ok := c.stream().(*tls.Conn); ok {
		return new(secured.ConnectionState())
	}
	return nil
}

type replayed struct {
	net.Conn
	all io.Reader
}

func (r replayed) Read(p []byte) (int, error) { return r.all.Read(p) }
