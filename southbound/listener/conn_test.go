package listener_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/nettest"
)

// connect returns both ends of a new connection.
func connect(t *testing.T) (accepted, dialled net.Conn) {
	t.Helper()
	l := listenTCP(t)
	must(t, l.Resume())
	dialled, err := dial(t, l)
	must(t, err)
	accepted, err = l.Accept()
	must(t, err)
	t.Cleanup(func() { _ = accepted.Close() })
	return accepted, dialled
}

func TestAnAcceptedConnectionIsANetConn(t *testing.T) {
	nettest.TestConn(t, func() (_, _ net.Conn, stop func(), _ error) {
		accepted, dialled := connect(t)
		return accepted, dialled, func() { _, _ = accepted.Close(), dialled.Close() }, nil
	})
}

// The socket takes only a part of each write.
func TestALongWriteArrivesWhole(t *testing.T) {
	accepted, dialled := connect(t)
	sent := make([]byte, 16<<20)
	_, _ = rand.Read(sent)
	go func() {
		defer func() { _ = accepted.Close() }()
		if n, err := accepted.Write(sent); n != len(sent) || err != nil {
			t.Errorf("wrote %d bytes: %v", n, err)
		}
	}()
	if got, err := io.ReadAll(dialled); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("read %d bytes of %d, or others: %v", len(got), len(sent), err)
	}
}

func TestErrorsOfAnAcceptedConnection(t *testing.T) {
	read := func(conn net.Conn) (int, error) { return conn.Read(make([]byte, 1)) }
	want := func(op string, n int, err, cause error) {
		t.Helper()
		failed, ok := errors.AsType[*net.OpError](err)
		if n != 0 || !ok || failed.Op != op || !errors.Is(err, cause) || errors.As(failed.Err, &failed) {
			t.Errorf("%s: %d bytes and %v, want %v", op, n, err, cause)
		}
	}

	accepted, dialled := connect(t)
	if n, err := accepted.Read(nil); n != 0 || err != nil {
		t.Errorf("an empty read: %d bytes, %v", n, err)
	}
	must(t, accepted.SetReadDeadline(time.Now().Add(time.Millisecond)))
	n, err := read(accepted)
	want("read", n, err, os.ErrDeadlineExceeded)
	must(t, accepted.SetReadDeadline(time.Now().Add(time.Minute)))
	must(t, dialled.(*net.TCPConn).SetLinger(0))
	must(t, dialled.Close())
	n, err = read(accepted)
	want("read", n, err, syscall.ECONNRESET)
	n, err = accepted.Write([]byte("x"))
	want("write", n, err, syscall.EPIPE)
	must(t, accepted.Close())
	n, err = read(accepted)
	want("read", n, err, net.ErrClosed)

	accepted, dialled = connect(t)
	must(t, dialled.Close())
	if n, err := read(accepted); n != 0 || err != io.EOF { //nolint:errorlint // callers compare it so
		t.Errorf("at the end: %d bytes, %v", n, err)
	}
}
