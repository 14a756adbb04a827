package heartbeat

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/slim-cp/slim-cp/internal/network/frames"
)

// On a slow network a heartbeat may wait for many seconds behind a long message. So the Watch counts
// every received byte as a sign of life, not only whole messages.
//
// But a proxy that terminates HTTP/2 sends frames of its own, such as window updates, even when the
// replica behind it is dead. So the bytes of an incomplete TLS record count only until it is decrypted,
// and decrypted bytes count only if they belong to a DATA frame.

// Wrap returns transport credentials whose connections report received bytes to the Watch.
func (w *Watch) Wrap(inner credentials.TransportCredentials) credentials.TransportCredentials {
	return watchedCredentials{inner, w}
}

type watchedCredentials struct {
	credentials.TransportCredentials
	watch *Watch
}

// ClientHandshake implements credentials.TransportCredentials.
func (c watchedCredentials) ClientHandshake(ctx context.Context, authority string, socket net.Conn) (net.Conn, credentials.AuthInfo, error) {
	secured, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, encryptedConn{socket, c.watch})
	if err != nil {
		return nil, nil, err
	}
	return &decryptedConn{Conn: secured, socket: socket, watch: c.watch}, info, nil
}

// Clone implements credentials.TransportCredentials.
func (c watchedCredentials) Clone() credentials.TransportCredentials {
	return c.watch.Wrap(c.TransportCredentials.Clone())
}

// encryptedConn is the connection below TLS.
type encryptedConn struct {
	net.Conn
	watch *Watch
}

func (c encryptedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.watch.setEncryptedReceivedAt(time.Now())
	}
	return n, err
}

// decryptedConn is the connection above TLS. One goroutine reads it.
type decryptedConn struct {
	net.Conn
	// socket is the connection below TLS. It is set to nil once its TCP_USER_TIMEOUT is reset.
	socket net.Conn
	watch  *Watch
	frames frames.Scanner
}

func (c *decryptedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if hasDataPayload(&c.frames, p[:n]) {
		c.watch.OnData()
	}
	c.watch.setEncryptedReceivedAt(time.Time{})
	if c.socket != nil && c.watch.isEnabled() {
		// gRPC sets TCP_USER_TIMEOUT to the ping timeout. With a heartbeat always in flight, that would
		// close every connection that stalls for 3 s.
		resetTCPUserTimeout(c.socket)
		c.socket = nil
	}
	return n, err
}

// hasDataPayload scans the next bytes of a connection, and reports whether any of them is payload of a DATA frame.
func hasDataPayload(scanner *frames.Scanner, p []byte) (found bool) {
	for len(p) > 0 {
		var piece frames.Piece
		piece, p = scanner.Next(p)
		found = found || piece.Part == frames.Payload && piece.Type == frames.Data
	}
	return found
}
