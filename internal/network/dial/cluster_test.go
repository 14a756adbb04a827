package dial

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

func listen(t *testing.T) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", process.Loopback(process.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	return listener
}

// startReplica serves TLS without ALPN, as many terminators do.
func startReplica(t *testing.T, names ...string) (address string, trust *tls.Config) {
	t.Helper()
	ca, listener, server := authority.New(t), listen(t), grpc.NewServer()
	ca.Issue(t, "replica", names...)
	pair, err := tls.LoadX509KeyPair(ca.Path("replica.pem"), ca.Path("replica.key"))
	if err != nil {
		t.Fatal(err)
	}
	security := &tls.Config{Certificates: []tls.Certificate{pair}}
	go func() { _ = server.Serve(tls.NewListener(listener, security)) }()
	t.Cleanup(server.Stop)
	return listener.Addr().String(), ca.Trust()
}

// startProxy leads every tunnel of the user "u" to one address.
func startProxy(t *testing.T, to string) string {
	t.Helper()
	listener := listen(t)
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != BasicAuthHeader("u", "s3cret") {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		far, err := net.Dial("tcp", to)
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		near, _, _ := http.NewResponseController(w).Hijack()
		_, _ = io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(far, near); _ = far.Close() }()
		_, _ = io.Copy(near, far)
		_ = near.Close()
	})}
	go func() { _ = server.Serve(listener) }()
	return listener.Addr().String()
}

func setProxies(t *testing.T, assignments string) {
	t.Helper()
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "NO_PROXY"} {
		t.Setenv(name, "")
		t.Setenv(strings.ToLower(name), "")
	}
	for assignment := range strings.FieldsSeq(assignments) {
		name, value, _ := strings.Cut(assignment, "=")
		t.Setenv(name, value)
	}
}

func TestClusterIsReachedWhereANodeReachesIt(t *testing.T) {
	replica, trust := startReplica(t, "near.test", "far.test")
	impostor, _ := startReplica(t, "near.test")
	proxy := startProxy(t, replica)
	near, intercepted := strings.Replace(replica, "127.0.0.1", "near.test", 1), strings.Replace(impostor, "127.0.0.1", "near.test", 1)
	const far = "far.test:1"
	login, proxied := "u:s3cret@"+proxy, "through the proxy "+proxy
	for name, c := range map[string]struct {
		addresses, environment string
		block                  *ProxySettings
		common                 Endpoint
		route, failure         string
	}{
		"no proxy":         {addresses: near, route: DirectRoute},
		"HTTPS_PROXY":      {addresses: far, environment: "HTTPS_PROXY=http://" + login, route: proxied},
		"https_proxy":      {addresses: far, environment: "https_proxy=" + login, route: proxied},
		"ALL_PROXY":        {addresses: far, environment: "ALL_PROXY=" + login, route: proxied},
		"HTTP_PROXY":       {addresses: far, environment: "HTTP_PROXY=" + login, failure: "no such host"},
		"NO_PROXY":         {addresses: far, environment: "NO_PROXY=.test HTTPS_PROXY=" + login, failure: "no such host"},
		"NO_PROXY for one": {addresses: "gone.test:1 " + far, environment: "NO_PROXY=gone.test HTTPS_PROXY=" + login, route: proxied},
		"intercepted":      {addresses: intercepted, environment: "HTTPS_PROXY=" + login, route: proxied},
		"wrong password":   {addresses: far, environment: "HTTPS_PROXY=x" + login, failure: "407"},
		"SOCKS, unneeded":  {addresses: near, environment: "ALL_PROXY=socks5://" + login, route: DirectRoute},
		"SOCKS, needed":    {addresses: far, environment: "ALL_PROXY=socks5://" + login, failure: "accepted are http://"},
		"empty block":      {addresses: near, environment: "HTTPS_PROXY=" + login, block: &ProxySettings{}, route: proxied},
		"origin":           {addresses: "gone.test:1 " + near, common: Endpoint{Authority: "ingress.test"}, route: DirectRoute},
		"wrong name":       {addresses: near, common: Endpoint{ServerName: "other.test"}, failure: "not other.test"},
		"IPv6":             {addresses: "[::1]:1", block: &ProxySettings{URL: login}, common: Endpoint{ServerName: "far.test"}, route: proxied},
		"IPv6 with a zone": {addresses: strings.Replace(replica, "127.0.0.1", "[::1%lo]", 1), common: Endpoint{ServerName: "far.test"}, route: DirectRoute},
	} {
		t.Run(name, func(t *testing.T) {
			setProxies(t, c.environment)
			c.common.TLS = trust
			cluster := Cluster{Addresses: strings.Fields(c.addresses), Template: c.common, Proxy: c.block}
			cluster.lookupHost = func(_ context.Context, host string) ([]string, error) {
				if host == "near.test" || host == "::1%lo" {
					return []string{"127.0.0.1"}, nil
				}
				return nil, errNoSuchHost
			}
			connection, route, err := cluster.Connect(t.Context())
			if err != nil {
				if c.failure == "" || !strings.Contains(err.Error(), c.failure) || strings.Contains(err.Error(), "s3cret") {
					t.Error(err)
				}
				return
			}
			defer connection.Close()
			if route != c.route {
				t.Errorf("connected %s", route)
			}
		})
	}
}

func TestDirectRouteComesFirst(t *testing.T) {
	setProxies(t, "HTTP_PROXY=proxy.test")
	routes, err := Cluster{Addresses: []string{"far.test:1"}}.dialRoutes(t.Context(), nil)
	if err != nil || len(routes) != 2 || routes[0].name != DirectRoute {
		t.Errorf("%v, %v", routes, err)
	}
}

func TestNodeMakesNoExceptionForLoopback(t *testing.T) {
	for environment, want := range map[string]bool{
		"":                                   false,
		"HTTPS_PROXY=p NO_PROXY=localhost":   true,
		"HTTPS_PROXY=p NO_PROXY=a,127.0.0.1": false,
		"ALL_PROXY=p no_proxy=127.0.0.0/8":   false,
	} {
		setProxies(t, environment)
		if NodeWouldUseProxy(netip.MustParseAddr("127.0.0.1")) != want {
			t.Errorf("%q: want %t", environment, want)
		}
	}
}

func TestSiteThatNeededItsProxyDoesNotWaitForItAgain(t *testing.T) {
	replica, trust := startReplica(t, "far.test")
	proxy := startProxy(t, replica)
	setProxies(t, "HTTPS_PROXY=u:s3cret@"+proxy)
	cluster := Cluster{Addresses: []string{"far.test:1"}, Template: Endpoint{TLS: trust}, LastRoute: "through the proxy " + proxy}
	cluster.lookupHost = func(ctx context.Context, _ string) ([]string, error) {
		<-ctx.Done() // The firewall drops all that is direct.
		return nil, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(t.Context(), directHeadStart)
	defer cancel()
	connection, _, err := cluster.Connect(ctx)
	if err != nil {
		t.Fatal(err)
	}
	_ = connection.Close()
}
