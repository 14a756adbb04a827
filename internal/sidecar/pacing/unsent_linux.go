package pacing

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// unsentBytes take a second on 256 kbit/s.
const unsentBytes = 32 << 10

// LimitUnsent makes a write to a TCP connection wait for the line, so that the pace of writes is that of the
// line. It does not limit what is in flight, of which a fast line with a long round trip needs megabytes.
// A connection that cannot be changed works all the same.
func LimitUnsent(conn net.Conn) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsentBytes)
		})
	}
}
