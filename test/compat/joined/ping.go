package joined

import (
	"crypto/ecdh"
	"crypto/rand"
	"net"
	"testing"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/sidecar/ping/wire"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/observer"
)

// LostName gets no messages, so a ping under it fails.
const LostName = "org/ping/lost"

// servePings stands in for the listener for applications, which a simulated node lacks. It hands a
// message straight to its receiver, so it tests commands, replicas and sidecars, and no routes.
func (s *Sites) servePings(tb testing.TB, node *simulator.Node, address string) {
	tb.Helper()
	key, err := ecdh.X25519().GenerateKey(rand.Reader)
	must.Succeed(tb, err)
	listener, err := net.Listen("tcp", address)
	must.Succeed(tb, err)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if err := stream.SendMsg(&wire.Message{Link: &wire.Link{Negotiation: &wire.Negotiation{PublicKey: key.PublicKey().Bytes()}}}); err != nil {
			return err
		}
		return s.relay(node, stream)
	}))
	go func() { _ = server.Serve(listener) }()
	tb.Cleanup(server.Stop)
}

// relay withdraws no name, so that no route is still changing when a ping has ended.
func (s *Sites) relay(node *simulator.Node, stream grpc.ServerStream) error {
	for {
		message := &wire.Message{}
		if err := stream.RecvMsg(message); err != nil {
			return err
		}
		if name := message.GetSubscribe().GetHeader().GetSource(); name != nil {
			s.apps.Store(observer.InstanceOf(name), stream)
			node.Announce(name)
		}
		if to := message.GetPublish().GetHeader().GetDestination(); to != nil && observer.NameOf(to) != LostName {
			if receiver, ok := s.apps.Load(observer.InstanceOf(to)); ok {
				_ = receiver.(grpc.ServerStream).SendMsg(message) // The ping reports a loss.
			}
		}
	}
}
