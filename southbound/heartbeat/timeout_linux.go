package heartbeat

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// resetTCPUserTimeout resets a connection's TCP_USER_TIMEOUT to the system default. Errors are ignored:
// other kinds of connection have no such timeout, and a socket that cannot be changed is about to
// close.
func resetTCPUserTimeout(conn net.Conn) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 0) })
	}
}
