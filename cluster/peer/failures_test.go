package peer_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/peer"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A machine that is off fails last: by then the other addresses of the join list have failed.
func TestFailedDialBeginsWithTheLikeliestAddress(t *testing.T) {
	for name, c := range map[string]struct {
		timesOut bool
		want     string
	}{
		"the address fails late": {want: "no route to b.test; no host old.test"},
		"the address is silent":  {timesOut: true, want: "no answer from b.test:1 or its name server"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			other := listen(t)
			open(t, "c", other, security{})
			ctx, giveUp := context.WithCancel(t.Context())
			defer giveUp()
			unreachable := make(chan struct{})
			port := portWithDialer(t, func(ctx context.Context, network, address string) (net.Conn, error) {
				switch address {
				case "b.test:1":
					select {
					case <-unreachable:
					case <-t.Context().Done():
					}
					return nil, errors.New("no route to b.test")
				case "old.test:1":
					return nil, errors.New("no host old.test")
				case "stopped.test:1":
					return nil, syscall.ECONNREFUSED
				case "last.test:1":
					if c.timesOut {
						giveUp()
					} else {
						close(unreachable)
					}
				}
				return new(net.Dialer).DialContext(ctx, network, other.Addr().String())
			})

			_, _, err := port.DialReplica(ctx, rpcKind, "b", []string{"b.test:1", "c.test:1", "stopped.test:1", "old.test:1", "last.test:1"})
			if err == nil || !strings.HasPrefix(err.Error(), c.want) || errors.Is(err, peer.ErrOtherReplica) {
				t.Errorf("got %v, want %q first and nothing of replica c", err, c.want)
			}
		})
	}
}

func TestFailedDialNamesAnotherReplicaAtTheLikeliestAddress(t *testing.T) {
	other := listen(t)
	open(t, "c", other, security{})
	_, _, err := portWithDialer(t, nil).DialReplica(t.Context(), rpcKind, "b", []string{other.Addr().String()})
	if !errors.Is(err, peer.ErrOtherReplica) {
		t.Errorf("got %v, want %v", err, peer.ErrOtherReplica)
	}
}

func portWithDialer(t *testing.T, dial func(ctx context.Context, network, address string) (net.Conn, error)) *peer.Port {
	t.Helper()
	port := peer.NewPort(peer.Options{
		Listener: listen(t),
		Logger:   hclog.NewNullLogger(),
		Hello:    func() *slimcppb.Hello { return &slimcppb.Hello{ReplicaId: "a"} },
		Refused:  func(*slimcppb.HelloAnswer, error) {},
		Dial:     dial,
	})
	t.Cleanup(func() { _ = port.Close() })
	return port
}
