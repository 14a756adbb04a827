package inbound

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/test/rig/linkwire"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

func TestGateAcknowledgesAtOnce(t *testing.T) {
	listen := func() net.Listener {
		return must.Value(new(net.ListenConfig).Listen(t.Context(), "tcp", process.Loopback(process.FreePort(t))))
	}
	port, nodePort := listen(), listen()
	defer nodePort.Close()
	h, a := &hub{Gate: New(Options{
		Logger:   hclog.NewNullLogger(),
		Listen:   func() (net.Listener, error) { return port, nil },
		DialNode: func() (net.Conn, error) { return net.Dial("tcp", nodePort.Addr().String()) },
	})}, siteOf("a")
	h.admitOnly(t, a)
	defer h.CloseListener()
	line := must.Value((&tls.Dialer{Config: a.security()}).DialContext(t.Context(), "tcp", port.Addr().String()))
	defer line.Close()
	_ = nodePort.(*net.TCPListener).SetDeadline(time.Now().Add(10 * time.Second))
	node := must.Value(nodePort.Accept())
	defer node.Close()
	process.ExpectPromptAcks(t, line, node, linkwire.Probe())
}
