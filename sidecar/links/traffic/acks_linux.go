package traffic

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// sinceLastAck returns the time since the remote end of a TCP connection last acknowledged anything.
func sinceLastAck(conn net.Conn) (age time.Duration, known bool) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return 0, false
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // Control fails for a closed connection, whose age stays unknown.
			if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				age, known = time.Duration(info.Last_ack_recv)*time.Millisecond, true
			}
		})
	}
	return age, known
}
