package pacing

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// unsentBytes is the limit on a socket's unsent data. It takes a second to send on 256 kbit/s.
const unsentBytes = 32 << 10

// LimitUnsent sets TCP_NOTSENT_LOWAT, so that writes to a connection block at the network's pace. It
// does not limit the bytes in flight, of which a fast network with a long round trip needs megabytes.
// Errors are ignored, since the connection works without it.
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
