package links

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/test/bufconn"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/inbound"
	"github.com/slim-cp/slim-cp/southbound/linkkey"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

const hubHost, nodeListener = "hub.example.org", "127.0.0.1:26358"

// site is a Trust in fake time. Its port is in memory, and its node echoes what it gets.
type site struct {
	*Trust
	t             *testing.T
	group, secret string
	port          *bufconn.Listener
	log           bytes.Buffer
}

type memoryPort struct{ *bufconn.Listener }

func (p memoryPort) Accept() (net.Conn, error) {
	if conn, err := p.Listener.Accept(); err == nil {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func newSite(t *testing.T, group, dir string) *site {
	t.Helper()
	s := &site{t: t, group: group, secret: "first"}
	s.Trust = must.Value(New(Options{
		MTLS: true, Dir: dir, FileMode: 0o640, Logger: hclog.New(&hclog.LoggerOptions{Output: &s.log}),
		Secret: func(context.Context) (string, error) { return s.secret, nil },
	}))
	if group == "hub" {
		s.options.Listen, s.options.NodeListener = ":26359", nodeListener
	}
	s.gate = inbound.New(inbound.Options{
		Logger: s.options.Logger,
		Listen: func() (net.Listener, error) {
			s.port = bufconn.Listen(64 << 10)
			return memoryPort{s.port}, nil
		},
		DialNode: func() (net.Conn, error) {
			conn, node := net.Pipe()
			go func() { _, _ = io.Copy(node, node) }()
			return conn, nil
		},
	})
	t.Cleanup(func() { s.Disconnect("the test ends") })
	s.register()
	return s
}

func (s *site) register() {
	s.UseIdentity(must.Value(s.DeriveIdentity(s.t.Context(), &controllerpb.RegisterNodeRequest{
		DomainName:        &s.group,
		ConnectionDetails: []*controllerpb.ConnectionDetails{{Endpoint: nodeListener, ExternalEndpoint: new(hubHost + ":443"), TlsRequired: true}},
	})))
}

func (s *site) trust(neighbours ...*slimcppb.Neighbour) {
	s.SetNeighbours(&slimcppb.NeighbourList{Neighbours: neighbours})
}

func neighbour(group string, secrets ...string) *slimcppb.Neighbour {
	n := &slimcppb.Neighbour{Group: group}
	for _, secret := range secrets {
		n.Keys = append(n.Keys, must.Value(linkkey.Derive(group, []byte(secret))).Public())
	}
	if group == "hub" {
		n.Hosts = []string{hubHost}
	}
	return n
}

func (s *site) path(name string) string { return filepath.Join(s.options.Dir, name) }

// security reads the files as a node does at each dial.
func (s *site) security() *tls.Config {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(must.Value(os.ReadFile(s.path(neighboursFile)))) {
		s.t.Error("the file of neighbours is empty")
	}
	own := must.Value(tls.LoadX509KeyPair(s.path(certificateFile), s.path(keyFile)))
	return &tls.Config{MinVersion: tls.VersionTLS12, ServerName: hubHost, RootCAs: roots, Certificates: []tls.Certificate{own}}
}

func (s *site) dial(hub *site) net.Conn { return tls.Client(must.Value(hub.port.Dial()), s.security()) }

func reachesNode(conn net.Conn) bool {
	defer synctest.Wait()
	return linkwire.IsEchoed(conn)
}

func expect(t *testing.T, what string, holds bool) {
	t.Helper()
	if !holds {
		t.Errorf("it is not true that %s", what)
	}
}

// withStar has a hub and two sites that trust each other.
func withStar(t *testing.T, play func(t *testing.T, hub, a, b *site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		hub, a, b := newSite(t, "hub", t.TempDir()), newSite(t, "a", t.TempDir()), newSite(t, "b", t.TempDir())
		expect(t, "the port is shut before the first list", !hub.Status().Listening)
		hub.trust(neighbour("a", "first"), neighbour("b", "first"))
		a.trust(neighbour("hub", "first"))
		b.trust(neighbour("hub", "first"))
		play(t, hub, a, b)
	})
}

func TestUnknownClientsOnlyRaiseACounter(t *testing.T) {
	withStar(t, func(t *testing.T, hub, a, _ *site) {
		logged, stranger := hub.log.Len(), newSite(t, "c", t.TempDir()).security().Certificates
		for who, change := range map[string]func(*tls.Config){
			"a client without a key":     func(c *tls.Config) { c.Certificates = nil },
			"another group":              func(c *tls.Config) { c.Certificates = stranger },
			"the thief of a certificate": func(c *tls.Config) { c.Certificates[0].PrivateKey = stranger[0].PrivateKey },
			"TLS 1.2":                    func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 },
		} {
			security := a.security()
			change(security)
			expect(t, who+" is refused", !reachesNode(tls.Client(must.Value(hub.port.Dial()), security)))
		}
		expect(t, "a neighbour gets in", reachesNode(a.dial(hub)))
		got := hub.Status()
		if want := (inbound.Status{Listening: true, Connections: 1, UnknownKeys: 1, FailedHandshakes: 3, Outboxes: got.Outboxes}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		expect(t, "the log is quiet", hub.log.Len() == logged)
	})
}

func TestARevokedKeyClosesItsConnectionsUnlessAnotherClusterSaysSo(t *testing.T) {
	withStar(t, func(t *testing.T, hub, a, b *site) {
		list := func(cluster, secretOfA, secretOfB string) {
			hub.SetNeighbours(&slimcppb.NeighbourList{ClusterId: cluster, Neighbours: []*slimcppb.Neighbour{neighbour("a", secretOfA), neighbour("b", secretOfB)}})
		}
		list("c1", "first", "first")
		ofA, ofB := a.dial(hub), b.dial(hub)
		expect(t, "both get in", reachesNode(ofA) && reachesNode(ofB))
		list("c1", "second", "first")
		expect(t, "only the revoked key is cut off", !reachesNode(ofA) && reachesNode(ofB))
		list("rebuilt", "first", "older")
		hub.Refresh()
		expect(t, "a rebuilt cluster revokes nothing", reachesNode(ofB))
	})
}

func TestAnEvictionClosesAConnectionAndTheEndOfThePortDoesNot(t *testing.T) {
	withStar(t, func(t *testing.T, hub, a, b *site) {
		ofA, ofB := a.dial(hub), b.dial(hub)
		expect(t, "both get in", reachesNode(ofA) && reachesNode(ofB))
		hub.SetNeighbours(&slimcppb.NeighbourList{Evicted: []string{"a"}, Neighbours: []*slimcppb.Neighbour{neighbour("b", "first")}})
		expect(t, "only the evicted group is cut off", !reachesNode(ofA) && reachesNode(ofB))
		hub.StopAccepting()
		hub.Refresh()
		expect(t, "a connection outlasts the port", !hub.Status().Listening && reachesNode(ofB))
		hub.Disconnect("the hub is evicted")
		expect(t, "an evicted hub has no connection", !reachesNode(ofB))
	})
}

// The site is evicted and replaced while the hub's sidecar is not attached.
func TestEvictionThatHasEndedStillClosesTheOldKeysConnections(t *testing.T) {
	withStar(t, func(t *testing.T, hub, a, b *site) {
		ofA, ofB := a.dial(hub), b.dial(hub)
		expect(t, "both get in", reachesNode(ofA) && reachesNode(ofB))
		replaced, allowed := neighbour("a", "second"), neighbour("b", "first")
		replaced.Evictions, allowed.Evictions = 1, 1
		hub.StopAccepting()
		// Each list is of another cluster, so that it revokes no key, and only an eviction closes a connection.
		hub.SetNeighbours(&slimcppb.NeighbourList{ClusterId: "second", Neighbours: []*slimcppb.Neighbour{replaced, allowed}})
		expect(t, "only the site that was allowed again stays", !reachesNode(ofA) && reachesNode(ofB))
		allowed.Keys = neighbour("b", "second").GetKeys()
		hub.SetNeighbours(&slimcppb.NeighbourList{ClusterId: "third", Neighbours: []*slimcppb.Neighbour{allowed}})
		expect(t, "a later change of its secret is no eviction", reachesNode(ofB))
	})
}

func TestReplicaThatCannotDecryptLocksNobodyOut(t *testing.T) {
	withStar(t, func(t *testing.T, hub, a, b *site) {
		for range 2 {
			hub.trust(&slimcppb.Neighbour{Group: "a", KeysIncomplete: true}, &slimcppb.Neighbour{Group: "b"})
			expect(t, "only the key that is in doubt stays", reachesNode(a.dial(hub)) && !reachesNode(b.dial(hub)))
		}
	})
}

func TestNewSecretIsUsedOnceTheClusterKnowsIt(t *testing.T) {
	withStar(t, func(t *testing.T, hub, a, b *site) {
		up, both := a.dial(hub), neighbour("hub", "second", "first")
		hub.secret = "second"
		hub.Refresh()
		expect(t, "an unknown secret changes nothing", !hub.HasNewSecret(t.Context()) && reachesNode(up))
		a.trust(both)
		hub.SetNeighbours(&slimcppb.NeighbourList{Neighbours: hub.neighbours.GetNeighbours(), OwnKeys: both.GetKeys()})
		expect(t, "the new secret is noticed", hub.HasNewSecret(t.Context()))
		hub.register()
		expect(t, "it is noticed once", !hub.HasNewSecret(t.Context()))
		expect(t, "old and new connections work", reachesNode(up) && reachesNode(a.dial(hub)))
		expect(t, "the hub shows its new key", !reachesNode(b.dial(hub)))
	})
}

func TestFilesFollowTheCAFileAndOutlastARestart(t *testing.T) {
	withStar(t, func(t *testing.T, hub, a, _ *site) {
		first, second := authority.New(t).CA(), authority.New(t).CA()
		firstCA, secondCA := must.Value(os.ReadFile(first)), must.Value(os.ReadFile(second))
		expect(t, "a bad block is added", os.WriteFile(second, appendCertificate(secondCA, []byte("bad")), 0o600) == nil)
		has := func(ca []byte) bool { return bytes.Contains(must.Value(os.ReadFile(a.path(neighboursFile))), ca) }
		for _, a.files.caFile = range []string{first, second, "missing.pem"} {
			synctest.Sleep(rereadInterval)
			a.Refresh()
		}
		expect(t, "the last readable CAs count", has(secondCA) && !has(firstCA))
		expect(t, "the log names the setting", strings.Contains(a.log.String(), "links.ca_file"))
		expect(t, "the key has its mode", must.Value(os.Stat(a.path(keyFile))).Mode() == 0o640)

		a = newSite(t, "a", a.options.Dir)
		expect(t, "neighbours stay until a list comes, and CAs do not", reachesNode(a.dial(hub)) && !has(secondCA))
		a.trust()
		expect(t, "a hub that has left the list is not trusted", !reachesNode(a.dial(hub)))
	})
}

func TestPortStaysShutWithoutTheNodesListener(t *testing.T) {
	hub := newSite(t, "hub", t.TempDir())
	hub.options.NodeListener = "127.0.0.1:26357"
	hub.register()
	hub.trust()
	expect(t, "the log says why the port is shut", !hub.Status().Listening && strings.Contains(hub.log.String(), "links.node"))
}

func TestPortThatWasTakenOpensAtTheNextRefresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub, isTaken := newSite(t, "hub", t.TempDir()), true
		hub.gate = inbound.New(inbound.Options{Logger: hub.options.Logger, Listen: func() (net.Listener, error) {
			if isTaken {
				return nil, os.ErrExist
			}
			return memoryPort{bufconn.Listen(1)}, nil
		}})
		hub.trust()
		expect(t, "the port is shut while it is taken", !hub.Status().Listening)
		isTaken = false
		hub.Refresh()
		expect(t, "the port opens before the files are due again", hub.Status().Listening)
	})
}

func TestSettings(t *testing.T) {
	for settings, want := range map[Settings]string{
		{}:                                    "",
		{MTLS: true}:                          "",
		{true, "", ":443", "[::1]:1", nil}:    "",
		{Listen: ":443"}:                      "need mtls",
		{true, "", "443", nodeListener, nil}:  "listen",
		{true, "", ":0", nodeListener, nil}:   "listen",
		{true, "", ":443", "", nil}:           "node",
		{true, "", ":443", "10.0.0.1:1", nil}: "loopback",
	} {
		if err := settings.Check("shared_secret"); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", settings, err, want)
		}
	}
	expect(t, "mtls needs a secret", Settings{MTLS: true}.Check("spire") != nil)
}

func TestASidecarThatAcceptsLinksWaitsUnlessItIsTurnedOff(t *testing.T) {
	expect(t, "a hub waits", Settings{Listen: ":443"}.WaitsForRoutes() && Settings{Listen: ":443", WaitForRoutes: new(true)}.WaitsForRoutes())
	expect(t, "the switch works", !Settings{Listen: ":443", WaitForRoutes: new(false)}.WaitsForRoutes())
	site := Settings{WaitForRoutes: new(true)}
	expect(t, "a site may have the key, and does not wait", site.Check("") == nil && !site.WaitsForRoutes())
}
