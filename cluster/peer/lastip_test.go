package peer_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestReplicaIsFoundWhileTheNameServerIsDown(t *testing.T) {
	listener := listen(t)
	open(t, "b", listener, security{})
	var resolve atomic.Pointer[func(context.Context) error]
	port := peer.NewPort(peer.Options{
		Listener: listen(t), Logger: hclog.NewNullLogger(), Hello: func() *slimcppb.Hello { return &slimcppb.Hello{ReplicaId: "a"} },
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == "b.test:1" {
				if err := (*resolve.Load())(ctx); err != nil {
					return nil, err
				}
				address = listener.Addr().String()
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		},
	})
	defer port.Close()
	fails := func(context.Context) error { return errors.New("server misbehaving") }
	silent := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	for i, nameServer := range []func(context.Context) error{fails, func(context.Context) error { return nil }, fails, silent} {
		resolve.Store(&nameServer)
		if _, _, err := port.DialReplica(t.Context(), rpcKind, "b", []string{"b.test:1"}); (err == nil) != (i > 0) {
			t.Errorf("dial %d: %v", i, err)
		}
	}
}
