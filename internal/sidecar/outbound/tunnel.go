package outbound

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

const (
	maxRequestBytes = 8 << 10
	// tunnelTimeout bounds the opening of a tunnel. The node's own timeout usually ends it earlier.
	tunnelTimeout = time.Minute
	// writeTimeout ends a tunnel of which one side takes nothing. The nodes' keepalives end an idle one.
	writeTimeout = time.Minute
)

// Divert takes a new connection to the sidecar's port if it asks for a tunnel, and then returns nil. Otherwise
// it returns the connection as it was. The caller must have set a deadline, and lifts it.
func (d *Dials) Divert(conn net.Conn) net.Conn {
	if !d.options.Tunnel {
		return conn
	}
	received := bufio.NewReaderSize(conn, maxRequestBytes)
	// TLS begins with another byte. Its handshake also reports a read that fails.
	if first, err := received.Peek(1); err != nil || first[0] != http.MethodConnect[0] {
		return peeked{conn, received}
	}
	request, err := http.ReadRequest(bufio.NewReader(io.LimitReader(received, maxRequestBytes)))
	if err != nil || request.Method != http.MethodConnect {
		refuse(conn, http.StatusBadRequest)
		return nil
	}
	if !take(d.tunnels) {
		refuse(conn, http.StatusServiceUnavailable)
		return nil
	}
	d.running.Go(func() {
		defer func() { <-d.tunnels }()
		d.tunnel(conn, request.Host)
	})
	return nil
}

// tunnel leads only to the endpoints of the node's links. Any program on this machine can ask, and must not
// get the use of the proxy's login.
func (d *Dials) tunnel(node net.Conn, address string) {
	defer node.Close()
	endpoint := d.endpointAt(address)
	if endpoint == nil {
		refuse(node, http.StatusForbidden)
		return
	}
	ctx, cancel := context.WithCancel(d.ctx)
	defer cancel()
	// The node sends nothing before it has the answer, so a read ends only when it gives up.
	received := bufio.NewReader(node)
	spoke := make(chan struct{})
	go func() {
		defer close(spoke)
		if _, err := received.Peek(1); err != nil {
			cancel()
		}
	}()
	opening, opened := context.WithTimeout(ctx, tunnelTimeout)
	far, failure := d.connect(opening, endpoint)
	opened()
	if failure != nil {
		d.options.Logger.Debug("cannot open a tunnel", "endpoint", address, "reason", failure)
		refuse(node, http.StatusBadGateway)
		return
	}
	defer far.Close()
	if answer(node, http.StatusOK) != nil {
		return
	}
	go func() { <-spoke; _, _ = io.Copy(boundedWriter{far}, peeked{node, received}); cancel() }()
	go func() { _, _ = io.Copy(boundedWriter{node}, far); cancel() }()
	<-ctx.Done() // Either side's end is the link's end, and the nodes report it.
}

func answer(conn net.Conn, code int) error {
	_, err := fmt.Fprintf(boundedWriter{conn}, "HTTP/1.1 %d %s\r\n\r\n", code, http.StatusText(code))
	return err
}

func refuse(conn net.Conn, code int) {
	_ = answer(conn, code) // The end of the connection says the same.
	_ = conn.Close()
}

// peeked is a connection whose first bytes are in a buffer.
type peeked struct {
	net.Conn
	received io.Reader
}

func (p peeked) Read(b []byte) (int, error) { return p.received.Read(b) }

// boundedWriter gives each write a deadline.
type boundedWriter struct{ conn net.Conn }

func (w boundedWriter) Write(p []byte) (int, error) {
	if err := w.conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return 0, err
	}
	return w.conn.Write(p)
}
