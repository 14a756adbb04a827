package inbound

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/test/rig/linkwire"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// Only the socket below TLS shows the acknowledgements of TCP.
func TestGateHearsASiteThatOnlyListens(t *testing.T) {
	port := must.Value(new(net.ListenConfig).Listen(t.Context(), "tcp", process.Loopback(process.FreePort(t))))
	conn, node := net.Pipe()
	defer node.Close()
	h, a := &hub{Gate: New(Options{
		Logger:   hclog.NewNullLogger(),
		Listen:   func() (net.Listener, error) { return port, nil },
		DialNode: func() (net.Conn, error) { return conn, nil },
	})}, siteOf("a")
	h.admitOnly(t, a)
	defer h.CloseListener()
	line := must.Value((&tls.Dialer{Config: a.security()}).DialContext(t.Context(), "tcp", port.Addr().String()))
	defer line.Close()
	go func() { _, _ = io.Copy(node, node) }()
	must.Value(line.Write(linkwire.Probe()))
	for _, isFed := range []bool{false, true} {
		ticks := time.Tick(10 * time.Millisecond)
		for deadline := time.Now().Add(10 * time.Second); h.meter.IsMostlySilent(200*time.Millisecond) == isFed; <-ticks {
			if time.Now().After(deadline) {
				t.Fatalf("the site is sent bytes: %t, and counts as silent: %[1]t", isFed)
			}
			if isFed {
				must.Value(node.Write(linkwire.Probe()))
			}
		}
	}
}
