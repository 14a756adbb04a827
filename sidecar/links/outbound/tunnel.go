package outbound

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/slim-cp/slim-cp/sidecar/links/quickack"
)

const (
	maxRequestBytes = 8 << 10
	// tunnelTimeout bounds the opening of a tunnel. The node's own timeout usually ends it earlier.
	tunnelTimeout = time.Minute
	// writeTimeout ends a tunnel of which one side has stopped reading. The nodes' keepalives end an idle one.
	writeTimeout = time.Minute
)

// InterceptConnect takes over a new connection to the sidecar's port if it is an HTTP CONNECT, and then returns
// nil. Otherwise it returns the connection with no bytes consumed. Without Options.TunnelsDials it refuses
// every CONNECT. The caller must set a deadline before, and clear it afterwards.
func (d *Dials) InterceptConnect(conn net.Conn) net.Conn {
	received := bufio.NewReaderSize(conn, maxRequestBytes)
	// The first byte distinguishes an HTTP CONNECT from a TLS handshake. If the read fails, the
	// caller's handshake reports the error.
	if first, err := received.Peek(1); err != nil || first[0] != http.MethodConnect[0] {
		return peekedConn{conn, received}
	}
	request, err := http.ReadRequest(bufio.NewReader(io.LimitReader(received, maxRequestBytes)))
	if err != nil || request.Method != http.MethodConnect {
		refuse(conn, http.StatusBadRequest)
		return nil
	}
	if !d.options.TunnelsDials {
		d.recordRefusedTunnel(request.Host)
		refuse(conn, http.StatusForbidden)
		return nil
	}
	if !tryAcquire(d.tunnelPermits) {
		refuse(conn, http.StatusServiceUnavailable)
		return nil
	}
	d.running.Go(func() {
		defer func() { <-d.tunnelPermits }()
		d.serveTunnel(conn, request.Host)
	})
	return nil
}

// serveTunnel serves one CONNECT request. It connects only to the endpoints of the node's links: any
// program on this machine can send a request, and must not be able to use the sidecar's proxy
// credentials for other hosts.
func (d *Dials) serveTunnel(node net.Conn, address string) {
	defer node.Close()
	endpoint := d.commandedEndpointAt(address)
	if endpoint == nil {
		refuse(node, http.StatusForbidden)
		return
	}
	ctx, cancel := context.WithCancel(d.ctx)
	defer cancel()
	// The node sends nothing before it has the response to CONNECT, so until then a read returns only
	// if the node gives up.
	received := bufio.NewReader(quickack.Wrap(node))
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
	if writeStatus(node, http.StatusOK) != nil {
		return
	}
	go func() { <-spoke; _, _ = io.Copy(deadlineWriter{far}, peekedConn{node, received}); cancel() }()
	go func() { _, _ = io.Copy(deadlineWriter{node}, quickack.Wrap(far)); cancel() }()
	<-ctx.Done() // The link ends when either side does, and the nodes report that.
}

func writeStatus(conn net.Conn, code int) error {
	_, err := fmt.Fprintf(deadlineWriter{conn}, "HTTP/1.1 %d %s\r\n\r\n", code, http.StatusText(code))
	return err
}

func refuse(conn net.Conn, code int) {
	_ = writeStatus(conn, code) // If this fails, closing the connection also signals the refusal.
	_ = conn.Close()
}

// peekedConn is a connection whose first bytes have been read into a buffer.
type peekedConn struct {
	net.Conn
	reader io.Reader
}

func (p peekedConn) Read(b []byte) (int, error) { return p.reader.Read(b) }

// deadlineWriter gives each write a deadline.
type deadlineWriter struct{ conn net.Conn }

func (w deadlineWriter) Write(p []byte) (int, error) {
	if err := w.conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return 0, err
	}
	return w.conn.Write(p)
}
