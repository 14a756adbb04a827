package process

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
)

// Ports for tests stay below the ephemeral range, which starts at 32768: a
// client that retries a closed ephemeral port on its own host can connect to
// itself.
const (
	firstPort = 20000
	portCount = 12000
)

// lastPort counts the ports tried by this process, so that none is handed out
// twice; the random start keeps test processes that run at once apart.
var lastPort atomic.Uint32

func init() { lastPort.Store(rand.Uint32N(portCount)) }

// FreePort returns a TCP port of 127.0.0.1 that nothing listens on. No other test gets it until this one
// ends, not even in another process.
func FreePort(tb testing.TB) int {
	tb.Helper()
	for range portCount {
		if port := firstPort + int(lastPort.Add(1)%portCount); reserve(tb, port) {
			return port
		}
	}
	tb.Fatalf("no free port from %d to %d", firstPort, firstPort+portCount-1)
	return 0
}

// reserve holds the UDP port of the same number as a lock. The TCP port itself is free until the test's
// server binds it, and again while that server restarts.
func reserve(tb testing.TB, port int) bool {
	lock, err := net.ListenPacket("udp", Loopback(port))
	if err != nil {
		return false
	}
	tb.Cleanup(func() { _ = lock.Close() })
	return canBind(port)
}

// canBind reports whether nothing listens on a TCP port. It does not listen itself: a process that another
// test starts at that moment would keep the socket until its exec, and so block the port.
func canBind(port int) bool {
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return false
	}
	defer func() { _ = syscall.Close(socket) }()
	syscall.CloseOnExec(socket)
	return syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) == nil &&
		syscall.Bind(socket, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}) == nil
}

// Loopback returns the address of a port on this host.
func Loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
