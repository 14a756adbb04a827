package inbound

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/routewait"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
)

type nodeWithoutRoutes struct{}

func (nodeWithoutRoutes) LacksName(fsm.Name) bool { return true }
func (nodeWithoutRoutes) HasPeers() bool          { return false }

func TestFirstMessageOnAnAcceptedLinkWaitsForItsRoutes(t *testing.T) {
	withStar(t, func(t *testing.T, hub *hub, a, _ site) {
		stage := routewait.New()
		stage.Reset(nodeWithoutRoutes{})
		go stage.SendQueries(t.Context(), func(*slimcppb.RouteQueries) {})
		synctest.Wait()
		conn, node := net.Pipe()
		hub.options.RouteWait, hub.options.DialNode = stage, func() (net.Conn, error) { return conn, nil }
		in, _ := linkwire.Open(t, func(line, arrived net.Conn, _ func(func())) (_, _ net.Conn) {
			go func() { _, _ = io.Copy(arrived, node) }()
			return line, a.dial(hub)
		})
		name := fsm.Name{C0: "org", C1: "ns", C2: "app"}.Wire()
		request := linkwire.Message{Kind: linkwire.DiscoveryRequest, From: name, To: name}
		in.Send(request)
		<-time.After(4 * time.Second)
		in.Expect()
		<-time.After(2 * time.Second)
		in.Expect(request)
	})
}
