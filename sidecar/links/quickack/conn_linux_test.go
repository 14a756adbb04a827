package quickack

import (
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

func TestEachReadIsAcknowledgedExceptInABulkTransfer(t *testing.T) {
	listener, err := net.Listen("tcp", process.Loopback(process.FreePort(t)))
	must.Succeed(t, err)
	defer listener.Close()
	socket, err := net.Dial("tcp", listener.Addr().String())
	must.Succeed(t, err)
	defer socket.Close()
	node, err := listener.Accept()
	must.Succeed(t, err)
	defer node.Close()
	raw, err := socket.(*net.TCPConn).SyscallConn()
	must.Succeed(t, err)

	sidecar := Wrap(socket)
	for read, bulk := range []bool{false, false, false, true} {
		if bulk { // The period outlasts the test, however slow the machine is.
			sidecar.(*promptConn).recent = recentReads{since: time.Now().Add(time.Hour), bytes: bulkBytes}
		}
		// An exchange of request and answer leaves the socket in this mode, in which it delays acknowledgements.
		must.Succeed(t, raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0) }))
		must.Succeed(t, err)
		_, err = io.WriteString(node, "receipt")
		must.Succeed(t, err)
		_, err = io.ReadFull(sidecar, make([]byte, len("receipt")))
		must.Succeed(t, err)
		var quick int
		must.Succeed(t, raw.Control(func(fd uintptr) { quick, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK) }))
		must.Succeed(t, err)
		if delays := quick == 0; delays != bulk {
			t.Errorf("after read %d the socket delays its acknowledgements: %t, want %t", read, delays, bulk)
		}
	}
}

func TestOnlyABulkTransferIsLeftToTheKernel(t *testing.T) {
	var recent recentReads
	now := time.Now()
	for _, read := range []struct {
		what  string
		after time.Duration
		bytes int
		bulk  bool
	}{
		{"a receipt", 0, 200, false},
		{"its reply", time.Millisecond, 1000, false},
		{"a full buffer", time.Millisecond, 64 << 10, true},
		{"the rest of that transfer", time.Millisecond, 200, true},
		{"a receipt after it", bulkPeriod, 200, false},
		{"a full buffer after a pause", time.Second, 64 << 10, true},
	} {
		now = now.Add(read.after)
		if bulk := recent.add(read.bytes, now) > bulkBytes; bulk != read.bulk {
			t.Errorf("%s counts as bulk: %t, want %t", read.what, bulk, read.bulk)
		}
	}
}

func TestOtherConnectionsStayAsTheyAre(t *testing.T) {
	conn, _ := net.Pipe()
	defer conn.Close()
	if Wrap(conn) != conn {
		t.Error("a pipe is wrapped")
	}
}
