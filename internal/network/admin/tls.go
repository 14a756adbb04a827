package admin

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"sync"

	"github.com/slim-cp/slim-cp/internal/network/budget"
)

// tlsHandshake is the first byte of a TLS connection. No HTTP request starts with it.
const tlsHandshake = 0x16

// dualProtocolListener accepts HTTP and HTTPS on one port. Plain HTTP is needed for health probes: they
// have no certificate, and must be answered even before the replica has one.
type dualProtocolListener struct {
	net.Listener
	tls *tls.Config
}

func newDualProtocolListener(inner net.Listener, settings func(*tls.ClientHelloInfo) (*tls.Config, error)) net.Listener {
	return dualProtocolListener{inner, &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		config, err := settings(hello)
		if err != nil {
			return nil, err
		}
		config = config.Clone()
		config.NextProtos = []string{"http/1.1"}
		return config, nil
	}}}
}

// Accept implements net.Listener. It returns at once: the connection's first read detects whether the
// client uses TLS.
func (l dualProtocolListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &dualProtocolConn{Conn: conn.(*budget.Conn), detectedConn: sync.OnceValue(func() net.Conn {
		first := make([]byte, 1)
		if _, err := io.ReadFull(conn, first); err != nil {
			return conn // the caller's own read will fail too
		}
		whole := replayConn{conn, io.MultiReader(bytes.NewReader(first), conn)}
		if first[0] == tlsHandshake {
			return tls.Server(whole, l.tls)
		}
		return whole
	})}, nil
}

// dualProtocolConn is a connection whose first read detects whether it uses TLS. The deadline for the request's
// headers also covers that read and the handshake.
type dualProtocolConn struct {
	*budget.Conn
	detectedConn func() net.Conn
	cancel       func() // cancels the context of the connection's requests
}

// Close closes the connection and cancels the request in flight. net/http would not cancel that request
// itself if the client has already sent more bytes after it.
func (c *dualProtocolConn) Close() error {
	c.cancel()
	return c.Conn.Close()
}

func (c *dualProtocolConn) Read(p []byte) (int, error)  { return c.detectedConn().Read(p) }
func (c *dualProtocolConn) Write(p []byte) (int, error) { return c.detectedConn().Write(p) }

// tlsState returns the connection's TLS state, or nil for plaintext.
func (c *dualProtocolConn) tlsState() *tls.ConnectionState {
	if secured, ok := c.detectedConn().(*tls.Conn); ok {
		return new(secured.ConnectionState())
	}
	return nil
}

// replayConn is a connection whose reads begin with bytes that were already read from it.
type replayConn struct {
	net.Conn
	reader io.Reader
}

func (r replayConn) Read(p []byte) (int, error) { return r.reader.Read(p) }
