package heartbeat

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

func TestKernelBearsAStalledNetworkOnceHeartbeatsAreAgreed(t *testing.T) {
	listener, err := net.Listen("tcp", process.Loopback(process.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	socket, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	raw, _ := socket.(*net.TCPConn).SyscallConn()
	_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 3000) })
	watch := NewWatch()
	conn, _, err := watch.Wrap(insecure.NewCredentials()).ClientHandshake(t.Context(), "", socket)
	if err != nil {
		t.Fatal(err)
	}
	expectAfterRead := func(wantMs int) {
		t.Helper()
		_, _ = conn.Read(nil)
		_ = raw.Control(func(fd uintptr) {
			if got, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT); got != wantMs || err != nil {
				t.Errorf("the timeout is %d ms, want %d: %v", got, wantMs, err)
			}
		})
	}
	expectAfterRead(3000)
	watch.SetPeriod(Period)
	expectAfterRead(0)
}
