package process

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"
)

// A proxy at the configured address may complete each handshake, although its replica is dead.
func TestLearntAddressComesFirstOnlyAfterAConnectionWithoutARegistration(t *testing.T) {
	const configured, advertised = "127.0.0.1:1", "127.0.0.2:1"
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		listener, server := bufconn.Listen(64<<10), grpc.NewServer()
		go func() { _ = server.Serve(listener) }()
		defer server.Stop()
		network := grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) })
		s, err := Load(t.Context(), Flags{Server: "http://" + configured, Dir: dir}, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		s.replicaCache = startIn(t, dir, "http://"+configured)
		reachesAdvertised := func() bool {
			connection, err := s.connect(t.Context(), network)
			if err != nil {
				t.Fatal(err)
			}
			defer connection.Close()
			return strings.HasSuffix(connection.Target(), advertised)
		}
		const tries = 40 // Of two equal addresses, each comes first in half of them.
		for range tries {
			if s.onReplicaList(listOf("b=" + advertised)); reachesAdvertised() {
				t.Fatal("the configured address is passed over, although it has led to a registration")
			}
		}
		for range tries {
			if reachesAdvertised() {
				return
			}
		}
		t.Error("the learnt address is never tried")
	})
}

func TestFlagOrFileTurnsTheTunnelOn(t *testing.T) {
	for _, c := range []struct {
		flag, want bool
		text       string
	}{{false, false, "{}"}, {true, true, "{}"}, {false, true, "tunnel: true"}} {
		if f, _, _ := (Flags{Tunnel: c.flag}).decode(t.Context(), []byte(c.text)); f.Tunnel != c.want {
			t.Errorf("%+v: the tunnel is %v", c, f.Tunnel)
		}
	}
}
