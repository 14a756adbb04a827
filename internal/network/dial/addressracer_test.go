package dial

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/test/bufconn"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

var errNoSuchHost = errors.New("no such host")

// The machines of these tests: one is silent, one refuses, and one has the replica.
const dark, refusing, alive = "127.0.0.1", "127.0.0.2", "127.0.0.3"

func lookUp(ctx context.Context, host string) ([]string, error) {
	switch host {
	case dark, refusing, alive:
		return []string{host}, nil
	case "all":
		return []string{dark, refusing, alive}, nil
	case "slow":
		if sleep.For(ctx, 5*time.Second) {
			return []string{alive}, nil
		}
	case "silent":
		<-ctx.Done()
	}
	return nil, errNoSuchHost
}

// connectInBubble connects to a cluster whose replica refuses until some time has passed.
func connectInBubble(t *testing.T, cluster Cluster, refusesFor time.Duration, options ...grpc.DialOption) (took time.Duration, err error) {
	t.Helper()
	setProxies(t, "")
	synctest.Test(t, func(t *testing.T) {
		listener, server, began := bufconn.Listen(1<<10), grpc.NewServer(), time.Now()
		go func() { _ = server.Serve(listener) }()
		defer server.Stop()
		cluster.lookupHost = lookUp
		network := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			if address == dark+":1" {
				<-ctx.Done()
			}
			if address != alive+":1" || time.Since(began) < refusesFor {
				return nil, errors.New("connection refused")
			}
			return listener.DialContext(ctx)
		})
		var connection *grpc.ClientConn
		if connection, _, err = cluster.Connect(t.Context(), append(options, network)...); err == nil {
			_ = connection.Close()
		}
		took = time.Since(began)
	})
	return took, err
}

func TestSilentAddressDelaysNoOther(t *testing.T) {
	for name, c := range map[string]struct {
		addresses, further string
		refusesFor, within time.Duration
	}{
		"dead replicas and name servers":         {addresses: "silent:1 all:1 unknown:1", within: time.Second},
		"the name of the replica is slow":        {addresses: dark + ":1 slow:1", within: 5*time.Second + attemptStagger},
		"the replica restarts":                   {addresses: dark + ":1 " + alive + ":1", refusesFor: 2 * time.Second, within: 2*time.Second + retryInterval},
		"it restarts, and one name has them all": {addresses: "all:1", refusesFor: 2 * time.Second, within: 2*time.Second + retryInterval},
		"it restarts, and a name is silent":      {addresses: "silent:1 " + alive + ":1", refusesFor: 2 * time.Second, within: 2*time.Second + retryInterval},
		"only a further address answers":         {addresses: dark + ":1", further: alive + ":1", within: attemptStagger},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := Cluster{Addresses: strings.Fields(c.addresses), ExtraAddresses: strings.Fields(c.further)}
			if took, err := connectInBubble(t, cluster, c.refusesFor); err != nil || took > c.within {
				t.Errorf("after %v, want %v at most: %v", took, c.within, err)
			}
		})
	}
}

func TestFailureNamesEachAddress(t *testing.T) {
	_, err := connectInBubble(t, Cluster{Addresses: []string{"all:1", "unknown:1"}}, time.Hour)
	for _, want := range []string{dark + ": no answer", "connection refused", "unknown:1: no such host"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error lacks %q: %v", want, err)
		}
	}
}

func TestFurtherAddressesComeLastAndOnce(t *testing.T) {
	cluster, firsts := Cluster{Addresses: []string{"a:1", "b:1"}, ExtraAddresses: []string{"b:1", "c:1"}}, map[string]bool{}
	for range 64 {
		order := cluster.dialOrder()
		if len(order) != 3 || slices.Index(order, "c:1") != 2 {
			t.Fatalf("the order is %v", order)
		}
		firsts[order[0]] = true
	}
	if len(firsts) != 2 {
		t.Errorf("only %v ever comes first, so all sidecars would choose one replica", firsts)
	}
}

func TestAnEqualFurtherAddressMayComeFirst(t *testing.T) {
	cluster := Cluster{Addresses: []string{"a:1"}, ExtraAddresses: []string{"a:1", "b:1"}, ShuffleAll: true}
	for range 64 {
		if slices.Equal(cluster.dialOrder(), []string{"b:1", "a:1"}) {
			return
		}
	}
	t.Error("a proxy that answers for a dead replica would win each race")
}

// namesAsked notes the name that TLS would look for in a certificate.
type namesAsked struct {
	credentials.TransportCredentials
	name *string
}

func (n namesAsked) ClientHandshake(ctx context.Context, name string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	*n.name = name
	return n.TransportCredentials.ClientHandshake(ctx, name, conn)
}

func TestEachReplicaIsVerifiedUnderItsOwnName(t *testing.T) {
	var name string
	asked := WrapTransport(func(plain credentials.TransportCredentials) credentials.TransportCredentials {
		return namesAsked{plain, &name}
	})
	if _, err := connectInBubble(t, Cluster{Addresses: []string{"unknown:1", "all:1"}}, 0, asked); err != nil || name != "all:1" {
		t.Errorf("the replica is verified as %q: %v", name, err)
	}
}

func TestSiteThatNeededNoProxyGivesTheDirectRouteItsHeadStartAgain(t *testing.T) {
	var asked atomic.Bool
	proxy := listen(t)
	go func() {
		for conn, err := proxy.Accept(); err == nil; conn, err = proxy.Accept() {
			asked.Store(true)
			_ = conn.Close()
		}
	}()
	setProxies(t, "HTTP_PROXY="+proxy.Addr().String())
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), directHeadStart/2)
		defer cancel()
		cluster := Cluster{Addresses: []string{"silent:1"}, LastRoute: DirectRoute, lookupHost: lookUp}
		if _, _, err := cluster.Connect(ctx); err == nil || asked.Load() {
			t.Errorf("the proxy was asked: %t, and the error is %v", asked.Load(), err)
		}
	})
}
