package heartbeat

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// liftUserTimeout gives a TCP connection the system's patience with unacknowledged bytes. A connection
// of another kind has no such timeout, and one that cannot be changed is about to end.
func liftUserTimeout(conn net.Conn) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 0) })
	}
}
