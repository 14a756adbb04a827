package inbound

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"
)

func TestGateCompletesNoHandshakeForANodeThatHangs(t *testing.T) {
	withStar(t, func(t *testing.T, hub *hub, a, _ site) {
		goesOn := time.Now().Add(7 * time.Second)
		hub.nodeProber.dial = func() (net.Conn, error) {
			conn, node := net.Pipe()
			time.AfterFunc(time.Until(goesOn), func() { _, _ = io.Copy(node, node) })
			return conn, nil
		}
		expect(t, "a hub whose node hangs says no", !hub.IsHealthy(0))
		expect(t, "a prober fails", a.dial(hub).(*tls.Conn).Handshake() != nil)
		expect(t, "a dial outlasts the end of a pause", reachesNode(a.dial(hub)) && time.Now().Equal(goesOn))
		expect(t, "the hub says yes again", hub.IsHealthy(time.Second))
		<-time.After(2 * time.Second)
		expect(t, "silent links count only if they have pings", !hub.IsHealthy(time.Second) && hub.IsHealthy(0))
	})
}
