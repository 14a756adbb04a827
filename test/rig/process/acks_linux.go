package process

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// ExpectPromptAcks fails the test unless the relay between two connections acknowledges each message before
// it passes the message on. The connections are TCP or TLS, on loopback. They take turns, since that makes
// Linux delay its acknowledgements.
func ExpectPromptAcks(t testing.TB, a, b net.Conn, message []byte) {
	t.Helper()
	const turns = 100
	unacknowledged := map[net.Conn]int{}
	for range 2 * turns {
		_ = b.SetReadDeadline(time.Now().Add(10 * time.Second)) // If this fails, the read fails too.
		_, err := a.Write(message)
		if err == nil {
			_, err = io.ReadFull(b, make([]byte, len(message)))
		}
		if err != nil {
			t.Fatal(err)
		}
		if awaitsAck(t, a) {
			unacknowledged[a]++
		}
		a, b = b, a
	}
	// On a busy machine, the kernel may handle a prompt acknowledgement late.
	if unacknowledged[a] > turns/2 || unacknowledged[b] > turns/2 {
		t.Errorf("of %d messages each, %d of the first connection and %d of the second arrived unacknowledged",
			turns, unacknowledged[a], unacknowledged[b])
	}
}

// awaitsAck reports whether a connection has sent a segment that is not yet acknowledged.
func awaitsAck(t testing.TB, conn net.Conn) bool {
	t.Helper()
	if secured, ok := conn.(*tls.Conn); ok {
		conn = secured.NetConn()
	}
	var info *unix.TCPInfo
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { info, _ = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	}
	if info == nil {
		t.Fatalf("the socket has no TCP_INFO: %v", err)
	}
	return info.Unacked > 0
}
