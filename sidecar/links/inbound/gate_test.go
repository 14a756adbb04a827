package inbound

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/pires/go-proxyproto"
	"google.golang.org/grpc/test/bufconn"

	"github.com/slim-cp/slim-cp/southbound/linkkey"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func expect(t *testing.T, what string, holds bool) {
	t.Helper()
	if !holds {
		t.Errorf("it is not true that %s", what)
	}
}

// site is a group with its link key.
type site struct {
	group string
	key   *linkkey.Key
}

func siteOf(group string) site {
	return site{group, must.Value(linkkey.Derive(group, []byte("a secret")))}
}

func (s site) security() *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{must.Value(s.key.Certificate(""))}, InsecureSkipVerify: true, NextProtos: []string{"h2"}}
}

func (s site) dial(hub *hub) net.Conn { return tls.Client(must.Value(hub.port.Dial()), s.security()) }

// hub is a Gate in fake time. Its port is in memory, and its node echoes what it gets.
type hub struct {
	*Gate
	port *bufconn.Listener
}

type memoryPort struct{ *bufconn.Listener }

func (p memoryPort) Accept() (net.Conn, error) {
	if conn, err := p.Listener.Accept(); err == nil {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (h *hub) admitOnly(t *testing.T, sites ...site) {
	t.Helper()
	groupOfKey := map[string]string{}
	for _, s := range sites {
		groupOfKey[string(s.key.Public())] = s.group
	}
	if err := h.Open(must.Value(siteOf("hub").key.Certificate("hub.example.org")), groupOfKey); err != nil {
		t.Fatal(err)
	}
}

func withStar(t *testing.T, play func(t *testing.T, hub *hub, a, b site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		h, a, b := &hub{port: bufconn.Listen(64 << 10)}, siteOf("a"), siteOf("b")
		h.Gate = New(Options{
			Logger: hclog.NewNullLogger(),
			Listen: func() (net.Listener, error) { return memoryPort{h.port}, nil },
			DialNode: func() (net.Conn, error) {
				conn, node := net.Pipe()
				go func() { _, _ = io.Copy(node, node) }()
				return conn, nil
			},
		})
		h.admitOnly(t, a, b)
		defer h.Disconnect("the test ends", func(Neighbour) bool { return true })
		defer h.CloseListener()
		play(t, h, a, b)
	})
}

func reachesNode(conn net.Conn) bool {
	defer synctest.Wait()
	return linkwire.IsEchoed(conn)
}

func TestPROXYHeaderOfALoadBalancerIsPassedOver(t *testing.T) {
	withStar(t, func(t *testing.T, hub *hub, a, _ site) {
		stranger := siteOf("c").security().Certificates
		from := &net.TCPAddr{IP: net.ParseIP("2001:db8::1"), Port: 1}
		for _, version := range []byte{1, 2} {
			behindBalancer := func(security *tls.Config) net.Conn {
				conn := must.Value(hub.port.Dial())
				must.Value(proxyproto.HeaderProxyFromAddrs(version, from, from).WriteTo(conn))
				return tls.Client(conn, security)
			}
			security := a.security()
			expect(t, "a neighbour gets in", reachesNode(behindBalancer(security)))
			security = a.security()
			security.Certificates = stranger
			expect(t, "a stranger is refused", !reachesNode(behindBalancer(security)))
		}
		unfinished, began := must.Value(hub.port.Dial()), time.Now()
		must.Value(unfinished.Write([]byte("PROXY TCP4")))
		_, _ = io.ReadAll(unfinished)
		expect(t, "half a header is not waited for", time.Since(began) <= handshakeTimeout+lingerTimeout)
	})
}

func TestGroupEvictedDuringItsHandshakeIsNotAdmitted(t *testing.T) {
	withStar(t, func(t *testing.T, hub *hub, a, _ site) {
		state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{must.Value(x509.ParseCertificate(a.security().Certificates[0].Certificate[0]))}}
		expect(t, "the handshake accepts the key", hub.tlsConfig().VerifyConnection(state) == nil)
		hub.admitOnly(t)
		_, err := hub.admit(&remoteConn{}, state)
		expect(t, "the connection is refused", err != nil && hub.Status().Connections == 0)
	})
}

func TestHandshakesAndConnectionsAreBounded(t *testing.T) {
	withStar(t, func(t *testing.T, hub *hub, a, b site) {
		for range 3 * maxHandshakes {
			must.Value(hub.port.Dial())
		}
		synctest.Wait()
		expect(t, "the oldest handshakes have made room", hub.Status().FailedHandshakes == 2*maxHandshakes)
		var last net.Conn
		for range maxGroupConnections {
			last = a.dial(hub)
			expect(t, "a neighbour gets in beside strangers", reachesNode(last))
		}
		<-time.After(handshakeTimeout + 2*lingerTimeout)
		expect(t, "all idle handshakes have ended", hub.Status().FailedHandshakes == 3*maxHandshakes)
		expect(t, "each group has its own bound", !reachesNode(a.dial(hub)) && reachesNode(b.dial(hub)))
		_ = last.Close()
		synctest.Wait()
		expect(t, "a closed connection makes room", reachesNode(a.dial(hub)))
	})
}

type remoteConn struct {
	net.Conn
	from   net.IP
	closed bool
}

func (c *remoteConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: c.from, Port: 1} }
func (c *remoteConn) Close() error         { c.closed = true; return nil }

func TestFloodPushesOutOnlyItsOwnHandshakes(t *testing.T) {
	var h handshakeLimiter
	honest := &remoteConn{from: net.ParseIP("192.0.2.1")}
	h.begin(honest)
	for i := range 2 * maxHandshakes {
		h.begin(&remoteConn{from: append(net.ParseIP("2001:db8::")[:14], byte(i>>8), byte(i))})
	}
	expect(t, "the slow site keeps its place", !honest.closed && len(h.pending) == maxHandshakes)
}

// faultyNode stands for a bug that some bytes bring out.
type faultyNode struct{ net.Conn }

func (n faultyNode) Write(p []byte) (int, error) {
	if p[0] == '!' {
		panic("a bug")
	}
	return n.Conn.Write(p)
}

func TestPanicEndsOneConnection(t *testing.T) {
	withStar(t, func(t *testing.T, hub *hub, a, b site) {
		var log strings.Builder
		dialNode := hub.options.DialNode
		hub.options.DialNode = func() (net.Conn, error) { return faultyNode{must.Value(dialNode())}, nil }
		hub.options.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
		bystander := b.dial(hub)
		expect(t, "a neighbour gets in", reachesNode(bystander))
		for range 3 {
			conn := a.dial(hub)
			must.Value(conn.Write(append([]byte("!"), linkwire.Probe()[1:]...)))
			expect(t, "the connection ends", !reachesNode(conn))
		}
		expect(t, "the other connection goes on", reachesNode(bystander) && hub.Status().Connections == 1)
		expect(t, "only that one is reported", len(hub.Traffic().GetNeighbours()) == 1 && hub.Traffic().GetNeighbours()[0].GetGroup() == "b")
		expect(t, "the log tells of it once", strings.Count(log.String(), "[ERROR]") == 1 && strings.Contains(log.String(), "faultyNode"))
	})
}
