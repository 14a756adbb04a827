package listener_test

import (
	"errors"
	"io"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/listener"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// serve accepts from a listener as gRPC does: any error of Accept ends it.
func serve(t *testing.T, l net.Listener) (conns <-chan net.Conn, ended <-chan error) {
	t.Helper()
	accepted, failed := make(chan net.Conn, 100), make(chan error, 1)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				failed <- err
				return
			}
			accepted <- conn
		}
	}()
	return accepted, failed
}

func dial(t *testing.T, l net.Listener) (net.Conn, error) {
	t.Helper()
	conn, err := net.DialTimeout(l.Addr().Network(), l.Addr().String(), 5*time.Second)
	if err == nil {
		t.Cleanup(func() { _ = conn.Close() })
	}
	return conn, err
}

// exchange proves that a dialled connection is served.
func exchange(t *testing.T, client net.Conn, accepted <-chan net.Conn) {
	t.Helper()
	var server net.Conn
	select {
	case server = <-accepted:
	case <-time.After(10 * time.Second):
		t.Fatal("the connection was not accepted")
	}
	defer func() { _ = server.Close() }()
	if _, err := server.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	_ = client.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := io.ReadFull(client, make([]byte, 1)); err != nil {
		t.Fatalf("read: %v", err)
	}
}

func listeners(t *testing.T, test func(t *testing.T, l *listener.Listener)) {
	t.Helper()
	t.Run("tcp", func(t *testing.T) { test(t, listenTCP(t)) })
	t.Run("unix", func(t *testing.T) {
		l, err := listener.Listen("unix", filepath.Join(t.TempDir(), "socket"))
		must.Succeed(t, err)
		t.Cleanup(func() { _ = l.Close() })
		test(t, l)
	})
}

// listenTCP finds a port outside the range that clients are given: a client that
// tries a closed port of that range can connect to itself.
func listenTCP(t *testing.T) *listener.Listener {
	t.Helper()
	l, err := listener.Listen("tcp", process.Loopback(process.FreePort(t)))
	must.Succeed(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// This guards against the fault in istio/istio#50058.
func TestListenerStartsPaused(t *testing.T) {
	listeners(t, func(t *testing.T, l *listener.Listener) {
		if _, err := dial(t, l); err == nil {
			t.Fatal("connected to a listener that was never resumed")
		}
		accepted, _ := serve(t, l)
		must.Succeed(t, l.Resume())
		client, err := dial(t, l)
		must.Succeed(t, err)
		exchange(t, client, accepted)
	})
}

func TestPauseServesWhatIsQueued(t *testing.T) {
	listeners(t, func(t *testing.T, l *listener.Listener) {
		must.Succeed(t, l.Resume())
		var clients []net.Conn
		for range 5 { // nobody accepts yet
			client, err := dial(t, l)
			must.Succeed(t, err)
			clients = append(clients, client)
		}
		must.Succeed(t, l.Pause())
		if _, err := dial(t, l); err == nil {
			t.Error("connected while paused")
		}
		accepted, _ := serve(t, l)
		for _, client := range clients {
			exchange(t, client, accepted)
		}
	})
}

func TestPauseIsHiddenFromTheServer(t *testing.T) {
	listeners(t, func(t *testing.T, l *listener.Listener) {
		accepted, ended := serve(t, l)
		for range 3 {
			must.Succeed(t, l.Resume())
			client, err := dial(t, l)
			must.Succeed(t, err)
			exchange(t, client, accepted)
			must.Succeed(t, l.Pause())
			must.Succeed(t, l.Pause())
			if _, err := dial(t, l); err == nil {
				t.Error("connected while paused")
			}
			if !l.Paused() {
				t.Error("not paused")
			}
		}
		must.Succeed(t, l.Close())
		select {
		case err := <-ended:
			if !errors.Is(err, net.ErrClosed) {
				t.Errorf("accept ended with %v", err)
			}
		case <-time.After(10 * time.Second):
			t.Error("accept goes on after close")
		}
	})
}

func TestOpenConnectionsOutliveAPause(t *testing.T) {
	listeners(t, func(t *testing.T, l *listener.Listener) {
		must.Succeed(t, l.Resume())
		accepted, _ := serve(t, l)
		client, err := dial(t, l)
		must.Succeed(t, err)
		server := <-accepted
		must.Succeed(t, l.Pause())
		must.Succeed(t, l.Resume())
		held := make(chan net.Conn, 1)
		held <- server
		exchange(t, client, held)
	})
}

func TestPausedPortStaysOurs(t *testing.T) {
	l := listenTCP(t)
	taken := func(when string) {
		if other, err := net.Listen("tcp", l.Addr().String()); err == nil {
			_ = other.Close()
			t.Errorf("%s another listener got the port", when)
		}
	}
	taken("before the first resume")
	must.Succeed(t, l.Resume())
	taken("while it listens")
	client, err := dial(t, l)
	must.Succeed(t, err)
	accepted, _ := serve(t, l)
	exchange(t, client, accepted)
	must.Succeed(t, l.Pause())
	taken("while it is paused")
	must.Succeed(t, l.Resume())
}

func TestPortThatTheKernelChoseStays(t *testing.T) {
	l, err := listener.Listen("tcp", "127.0.0.1:0")
	must.Succeed(t, err)
	defer func() { _ = l.Close() }()
	accepted, _ := serve(t, l)
	address := l.Addr().String()
	for range 3 {
		must.Succeed(t, l.Resume())
		if l.Addr().String() != address {
			t.Fatalf("address changed from %s to %s", address, l.Addr())
		}
		client, err := dial(t, l)
		must.Succeed(t, err)
		exchange(t, client, accepted)
		must.Succeed(t, l.Pause())
	}
}

func TestListenOnATakenAddress(t *testing.T) {
	listeners(t, func(t *testing.T, l *listener.Listener) {
		must.Succeed(t, l.Resume())
		other, err := listener.Listen(l.Addr().Network(), l.Addr().String())
		if err == nil {
			_ = other.Close()
			t.Error("no error")
		}
	})
}

// As with net.Listen, 0.0.0.0 is every address of both families.
func TestWildcardIsOfBothFamilies(t *testing.T) {
	if probe, err := net.Listen("tcp", "[::1]:0"); err != nil {
		t.Skip("this machine has no IPv6")
	} else {
		_ = probe.Close()
	}
	l, err := listener.Listen("tcp", "0.0.0.0:0")
	must.Succeed(t, err)
	defer l.Close()
	host, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil || host != "0.0.0.0" {
		t.Fatalf("%s, %v", l.Addr(), err)
	}
	must.Succeed(t, l.Resume())
	for _, host := range []string{"127.0.0.1", "::1"} {
		conn, err := net.Dial("tcp", net.JoinHostPort(host, port))
		must.Succeed(t, err)
		must.Succeed(t, conn.Close())
	}
}
