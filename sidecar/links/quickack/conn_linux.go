package quickack

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A connection carries a bulk transfer once it has delivered more than bulkBytes within one bulkPeriod.
// Its reads are then left to the kernel, which acknowledges every second full segment anyway. Further
// acknowledgements would cost a system call and a packet each, and let the node send smaller segments.
const (
	bulkBytes  = 32 << 10
	bulkPeriod = 10 * time.Millisecond
)

// Wrap returns a connection that acknowledges each read at once, except during a bulk transfer. The result
// has only the methods of net.Conn, and one goroutine at a time may read it. If conn does not run over
// TCP, Wrap returns conn.
func Wrap(conn net.Conn) net.Conn {
	socket := socketBelow(conn)
	if socket == nil {
		return conn
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return conn
	}
	return &promptConn{Conn: conn, raw: raw}
}

// socketBelow returns the TCP socket that carries conn, or nil. It looks through layers that have the
// method NetConn, such as TLS and a proxy's tunnel.
func socketBelow(conn net.Conn) *net.TCPConn {
	if layer, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return socketBelow(layer.NetConn())
	}
	socket, _ := conn.(*net.TCPConn)
	return socket
}

// promptConn is a connection over TCP that acknowledges what it reads.
type promptConn struct {
	net.Conn
	raw    syscall.RawConn
	recent recentReads
}

func (c *promptConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && c.recent.add(n, time.Now()) <= bulkBytes {
		// The option sends the pending acknowledgement, and lasts only until the kernel sees another
		// exchange of request and answer. Errors are ignored, since the connection works without it.
		_ = c.raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 1) })
	}
	return n, err
}

// recentReads counts the bytes that were read in the current bulkPeriod.
type recentReads struct {
	since time.Time
	bytes int
}

// add counts a read of n bytes, and returns the period's total. The first read after a period begins the next.
func (r *recentReads) add(n int, now time.Time) int {
	if now.Sub(r.since) >= bulkPeriod {
		*r = recentReads{since: now}
	}
	r.bytes += n
	return r.bytes
}
