package budget

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// scripted is a connection that has sent a text, and the listener that accepts it.
type scripted struct {
	net.Conn
	from string
	sent io.Reader
}

func (s scripted) Read(p []byte) (int, error) { return s.sent.Read(p) }
func (s scripted) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(s.from))
}
func (s scripted) Accept() (net.Conn, error) { return s, nil }
func (s scripted) Addr() net.Addr            { return nil }

func arrive(t *testing.T, conns *Connections, proxies Proxies, from, sent string) (*Conn, string, error) {
	t.Helper()
	pipe, _ := net.Pipe()
	conn, _ := conns.ListenBehind(proxies, scripted{pipe, from, strings.NewReader(sent)}).Accept()
	t.Cleanup(func() { _ = conn.Close() })
	read, err := io.ReadAll(conn)
	return conn.(*Conn), string(read), err
}

func TestHostsBehindProxies(t *testing.T) {
	const (
		v1     = "PROXY TCP4 198.51.100.7 192.0.2.9 5 6\r\n"
		v2     = "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c\xc6\x33\x64\x07\xc0\x00\x02\x09\x00\x05\x00\x06"
		proxy  = "192.0.2.1:1"
		client = "203.0.113.1:1"
	)
	for name, c := range map[string]struct {
		protocol               bool
		from, sent, host, read string
	}{
		"version 1":                  {true, proxy, v1 + "data", "198.51.100.7", "data"},
		"version 2":                  {true, proxy, v2 + "data", "198.51.100.7", "data"},
		"a proxy's own check":        {true, proxy, "PROXY UNKNOWN\r\ndata", "", "data"},
		"a proxy without the header": {true, proxy, "data", "", ""},
		"a Unix socket":              {true, proxy, v2[:13] + "\x31\x00\xd8" + strings.Repeat("\x00", 216) + "data", "", ""},
		"a client's header":          {true, client, v1, "203.0.113.1", v1},
		"through a plain proxy":      {false, proxy, v1, "", v1},
		"a mapped address":           {false, "[::ffff:192.0.2.1]:1", "data", "", "data"},
		"IPv6":                       {false, "[2001:db8::5]:1", "data", "2001:db8::/64", "data"},
	} {
		proxies := Proxies{Networks: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}, Protocol: c.protocol}
		reported := false
		proxies.NoHeader = func(netip.Addr) { reported = true }
		conn, read, _ := arrive(t, NewConnections(1, 0), proxies, c.from, c.sent)
		if conn.hostKey() != c.host || read != c.read || conn.RemoteAddr().Network() != "tcp" || reported != (c.protocol && c.sent == "data") {
			t.Errorf("%s: address %v, host %q, read %q, reported %v", name, conn.RemoteAddr(), conn.hostKey(), read, reported)
		}
	}
}

func TestHostsShareConnections(t *testing.T) {
	conns := NewConnections(8, 0).ShareAmongHosts()
	want := func(from string, want error) *Conn {
		t.Helper()
		conn, _, err := arrive(t, conns, Proxies{}, from, "")
		if !errors.Is(err, want) {
			t.Fatalf("%s: %v", from, err)
		}
		return conn
	}
	first := want("192.0.2.1:1", nil)
	for range 5 {
		want("192.0.2.1:2", nil)
	}
	_ = want("192.0.2.1:3", errHostShare).Close()
	want("192.0.2.2:1", nil)
	_ = first.Close()
	if want("192.0.2.1:4", nil); conns.Counters().OverShare != 1 {
		t.Errorf("%+v", conns.Counters())
	}
}

// Hosts may come under any address.
func TestHostsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		quota, turns := NewQuota(1), NewRate(1)
		release, _ := quota.TryAcquire("a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		turns.Wait(ctx, "a", nil)
		if _, ok := quota.Acquire(ctx, "a"); ok {
			t.Error("a has two slots")
		}
		release()
		for range 10 {
			turns.Wait(t.Context(), "", func() { t.Error("a proxy is slowed") })
			quota.TryAcquire("")
		}
		if turns.Wait(t.Context(), "b", nil); len(quota.owners) != 0 || len(turns.limiters) != 1 {
			t.Errorf("%v and %v are remembered", quota.owners, turns.limiters)
		}
	})
}

func TestHostsKeepToTheirRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns, began := NewRate(1), time.Now()
		for range burstSeconds + 15 {
			turns.Wait(t.Context(), "a", func() {})
		}
		leaving, leave := context.WithCancel(t.Context())
		turns.Wait(leaving, "a", leave) // it gives its turn back
		if turns.Wait(t.Context(), "a", func() {}); time.Since(began) != 16*time.Second {
			t.Errorf("16 turns after the burst took %v", time.Since(began))
		}
	})
}
