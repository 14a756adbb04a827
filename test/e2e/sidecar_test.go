//go:build e2e

package e2e_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/prometheus/procfs"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/compat/joined"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/page"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
	"github.com/slim-cp/slim-cp/test/rig/workloadapi"
)

const (
	sidecarSecret = "the secret of a site, 32 bytes or more"
	sidecarWait   = 30 * time.Second
	plainTLS      = "tls: {insecure: true}"
)

// heldNode is a simulated node with the real sidecar as a process.
type heldNode struct {
	*simulator.Node
	sidecar            *process.Process
	dir, listen, admin string
}

func fileWith(tb testing.TB, text string) string {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "file")
	rewrite(tb, path, text)
	return path
}

func rewrite(tb testing.TB, path, text string) {
	tb.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		tb.Fatal(err)
	}
}

// replicaWith starts a replica whose southbound listener has the given keys.
func replicaWith(tb testing.TB, listener, more string) *process.Replica {
	tb.Helper()
	return process.StartReplicaOn(tb, binaries, process.Listeners{
		Northbound: []string{process.Loopback(process.FreePort(tb))}, Southbound: []string{process.Loopback(process.FreePort(tb))},
		SouthboundTLS: strings.TrimPrefix(listener, "tls: "),
	}, fmt.Sprintf("database: {type: raft, path: %q}\n%s", tb.TempDir(), more))
}

func (n *heldNode) startSidecar(tb testing.TB, settings string) {
	tb.Helper()
	n.sidecar = process.Start(tb, process.Spec{Name: "sidecar", Path: binaries.Path("slim-cp"), Args: []string{
		"sidecar", "--config", fileWith(tb, settings), "--dir", n.dir, "--listen", n.listen, "--admin", n.admin,
	}})
	n.waitLog(tb, "waiting for the node")
}

func (n *heldNode) waitLog(tb testing.TB, text string) {
	tb.Helper()
	n.sidecar.WaitFor(tb, text, sidecarWait, func(line process.Line) bool { return strings.Contains(line.Text, text) })
}

// trust returns the settings of a client that believes the sidecar, and has no certificate.
func (n *heldNode) trust() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must.Value(os.ReadFile(filepath.Join(n.dir, "ca.pem"))))
	return &tls.Config{RootCAs: roots, NextProtos: []string{"h2"}}
}

func startHeld(tb testing.TB, network *simulator.Network, group, settings string) *heldNode {
	tb.Helper()
	n := &heldNode{dir: filepath.Join(tb.TempDir(), "dir"), listen: process.Loopback(process.FreePort(tb)), admin: process.Loopback(process.FreePort(tb))}
	n.startSidecar(tb, settings)
	security := n.trust()
	security.Certificates = []tls.Certificate{must.Value(tls.LoadX509KeyPair(filepath.Join(n.dir, "node.pem"), filepath.Join(n.dir, "node.key")))}
	n.Node = startSimulated(tb, network, group, n.listen, security)
	return n
}

func startSimulated(tb testing.TB, network *simulator.Network, group, server string, security *tls.Config) *simulator.Node {
	tb.Helper()
	node := must.Value(network.NewNode(simulator.NodeOptions{
		ID: "n", Group: group, Endpoint: group + ".internal:1", ExternalEndpoint: joined.ClosedEndpoint(group), Servers: []simulator.Server{{server}}, TLS: security,
	}))
	if err := node.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(node.Kill)
	return node
}

func (n *heldNode) waitMetric(tb testing.TB, name string, want float64) {
	tb.Helper()
	observer.Eventually(tb, name, func(context.Context) error {
		if all, _ := scrape.Get(tb, n.admin); !all.Has("slimcp_sidecar_"+name) || all.Series["slimcp_sidecar_"+name] != want {
			return fmt.Errorf("it is %v, not %v", all.Series["slimcp_sidecar_"+name], want)
		}
		return nil
	})
}

// startIssuer runs an OIDC issuer that knows the client "site" by its secret, or by a refresh token
// that it replaces at each use.
func startIssuer(t *testing.T) string {
	t.Helper()
	key := jose.JSONWebKey{Key: must.Value(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), KeyID: "1", Algorithm: "ES256"}
	server := httptest.NewUnstartedServer(nil)
	_ = server.Listener.Close()
	server.Listener = must.Value(net.Listen("tcp", process.Loopback(process.FreePort(t))))
	server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := map[string]any{"issuer": server.URL, "token_endpoint": server.URL + "/token", "jwks_uri": server.URL + "/keys", "keys": []any{key.Public()}}
		if _, secret, _ := r.BasicAuth(); r.URL.Path == "/token" && (secret == "its-secret" || r.FormValue("refresh_token") == "first") {
			claims := jwt.Claims{Issuer: server.URL, Subject: "site", Audience: []string{"slim-cp"}, Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour))}
			answer["access_token"] = must.Value(jwt.Signed(must.Value(jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil))).Claims(claims).Serialize())
			answer["expires_in"], answer["refresh_token"] = 3600, "second"
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer)
	})
	server.Start()
	t.Cleanup(server.Close)
	return server.URL
}

// startProxy runs an HTTP proxy that leads every tunnel to one address.
func startProxy(t *testing.T, to *atomic.Pointer[process.Replica]) string {
	t.Helper()
	listener := must.Value(net.Listen("tcp", process.Loopback(process.FreePort(t))))
	server := &http.Server{ReadHeaderTimeout: sidecarWait, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		far, err := net.Dial("tcp", to.Load().Southbound)
		if err != nil || r.Host != "slim-cp.invalid:1" || r.Header.Get("Proxy-Authorization") != "Basic dTpw" {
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
	t.Cleanup(func() { _ = server.Close() })
	return listener.Addr().String()
}

func TestSidecarCanDoWhatANodeCan(t *testing.T) {
	t.Parallel()
	ca, issuer := authority.New(t), startIssuer(t)
	own, socket := ca.Issue(t, "replica", "slim-cp.invalid"), filepath.Join(must.Value(os.MkdirTemp("", "agent")), "s") //nolint:usetesting // The path of a socket must be short.
	t.Cleanup(func() { _ = os.RemoveAll(filepath.Dir(socket)) })
	domain := workloadapi.NewDomain(t, "berlin")
	workloadapi.Start(t, socket, domain.SVID("/n", time.Hour), domain)
	spire, trust := fmt.Sprintf("{type: spire, socket_path: %q}", socket), fmt.Sprintf("ca_source: {type: file, path: %q}", ca.CA())
	hs256 := fmt.Sprintf("algorithm: HS256, format: pem, key: {data: %q}}}", sidecarSecret)
	signed := must.Value(jwt.Signed(must.Value(jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(sidecarSecret)}, nil))).
		Claims(jwt.Claims{Subject: "site", Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour))}).Serialize())
	oidc, refresh := fmt.Sprintf("%s, auth: {type: oidc, issuer_url: %q, audience: slim-cp", plainTLS, issuer), fileWith(t, "first\n")
	var behindProxy atomic.Pointer[process.Replica]

	for name, c := range map[string]struct{ listener, replica, controller, sidecar string }{
		"several addresses": {listener: plainTLS, controller: plainTLS + `, endpoint: "127.0.0.1:1,ADDRESS,127.0.0.2:1"`},
		"client certificate": {
			listener:   fmt.Sprintf("tls: {source: %s, client_ca: {type: file, path: %q}}", own, ca.CA()),
			controller: fmt.Sprintf("endpoint: ADDRESS, tls: {%s, source: %s}", trust, ca.Issue(t, "site")),
		},
		"proxy": {
			listener:   "tls: {source: " + own + "}",
			controller: fmt.Sprintf(`endpoint: "https://slim-cp.invalid:1", tls: {%s}, proxy: {url: "http://u:p@%s"}`, trust, startProxy(t, &behindProxy)),
		},
		"basic":      {listener: plainTLS + ", auth: {type: basic, username: u, password: p}", controller: "endpoint: http://ADDRESS, auth: {type: basic, username: u, password: p}"},
		"headers":    {listener: plainTLS + ", auth: {type: basic, username: u, password: p}", controller: "endpoint: http://ADDRESS, headers: {Authorization: Basic dTpw}"},
		"static_jwt": {listener: plainTLS + ", auth: {type: jwt, key: {type: decoding, " + hs256, controller: fmt.Sprintf("endpoint: http://ADDRESS, auth: {type: static_jwt, file: %q}", fileWith(t, signed))},
		"jwt with a secret": {
			listener:   plainTLS + ", auth: {type: jwt, claims: {issuer: site, audience: [cp]}, key: {type: decoding, " + hs256,
			controller: "endpoint: http://ADDRESS, auth: {type: jwt, claims: {issuer: site, audience: [cp], custom_claims: {a: {b: c}}}, key: {type: encoding, " + hs256,
		},
		"jwt with a key": {
			listener:   fmt.Sprintf("%s, auth: {type: jwt, key: {type: decoding, algorithm: ES256, format: pem, key: {file: %q}}}", plainTLS, ca.Path("replica.pem")),
			controller: fmt.Sprintf("endpoint: http://ADDRESS, auth: {type: jwt, key: {type: encoding, algorithm: ES256, format: pem, key: {file: %q}}}", ca.Path("replica.key")),
		},
		"oidc with a secret":        {listener: oidc + "}", controller: "endpoint: ADDRESS, " + oidc + ", client_id: site, client_secret: its-secret}"},
		"oidc with a refresh token": {listener: oidc + "}", controller: fmt.Sprintf("endpoint: ADDRESS, %s, client_id: site, refresh_token_file: %q}", oidc, refresh)},
		"spire": {
			listener: fmt.Sprintf("tls: {source: %s, client_ca: %s}, auth: %[2]s", own, spire), replica: "topology: {registration_auth: " + spire + "}",
			controller: fmt.Sprintf("endpoint: ADDRESS, tls: {%s, source: %s}, auth: %[2]s", trust, spire), sidecar: "auth: " + spire,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := replicaWith(t, c.listener, c.replica)
			behindProxy.Store(r)
			settings := strings.ReplaceAll("controller: {"+c.controller+"}\n"+c.sidecar, "ADDRESS", r.Southbound)
			startHeld(t, simulator.NewNetwork(simulator.NetworkOptions{}), "berlin", settings).waitMetric(t, "attached", 1)
			if list := r.MustOperate(t, "node", "list"); !strings.Contains(list, "CONNECTED (sidecar)") {
				t.Error(list)
			}
		})
	}
	if kept := string(must.Value(os.ReadFile(refresh))); kept != "second" {
		t.Errorf("the file of the refresh token holds %q", kept)
	}
}

func TestSidecarSaysWhichSettingKeepsItOut(t *testing.T) {
	t.Parallel()
	secure, plain := replicaWith(t, "tls: {source: "+authority.New(t).Issue(t, "replica")+"}", ""), replicaWith(t, plainTLS, "")
	for endpoint, hint := range map[string]string{
		"https://" + secure.Southbound: "controller.tls.ca_source", "http://" + secure.Southbound: "needs https://", "https://" + plain.Southbound: "needs http://",
	} {
		startHeld(t, simulator.NewNetwork(simulator.NetworkOptions{}), "a", "controller: {endpoint: "+endpoint+"}").waitLog(t, hint)
	}
}

func waitLinks(tb testing.TB, network *simulator.Network, want int) {
	tb.Helper()
	observer.Eventually(tb, "the links", func(context.Context) error {
		if links := network.Links(); len(links) != want {
			return fmt.Errorf("they are %v", links)
		}
		return nil
	})
}

func TestSidecarKeepsTheStreamThroughASlipAndNotThroughAnEviction(t *testing.T) {
	t.Parallel()
	r, network := replicaWith(t, plainTLS, "topology: {registration_auth: {type: shared_secret}}"), simulator.NewNetwork(simulator.NetworkOptions{})
	secret := fileWith(t, sidecarSecret+"\n")
	settings := fmt.Sprintf("controller: {endpoint: http://%s}\nauth: {type: shared_secret, secret: \"${file:%s}\"}", r.Southbound, secret)
	for _, group := range []string{"a", "b"} {
		r.MustOperate(t, "group", "add", group, sidecarSecret)
	}
	r.MustOperate(t, "link", "add", "a", "b")
	startHeld(t, network, "b", settings).waitMetric(t, "attached", 1)
	a := startHeld(t, network, "a", settings)
	link := observer.Dial(t, r.Northbound).WaitLink(t, "a", "b", observer.From("a/n"))

	rewrite(t, secret, strings.ToUpper(sidecarSecret))
	a.sidecar.Signal(t, syscall.SIGHUP)
	r.Stop(t)
	r.Start(t)
	a.waitLog(t, "the cluster refused the registration")
	a.waitMetric(t, "attached", 0)
	for _, path := range []string{"/livez", "/readyz"} {
		if answer := must.Value(http.Get("http://" + a.admin + path)); answer.Body.Close() != nil || answer.StatusCode != http.StatusOK {
			t.Errorf("%s of a sidecar that is alone: %s", path, answer.Status)
		}
	}
	for command, want := range map[string]string{"status": "group a has been cut off for", "node list": "DISCONNECTED (cut off for ", "node show a/n": "Sidecar:"} {
		if _, stdout, _ := r.Operate(t, strings.Fields(command)...); !containsAll(stdout, []string{want}) || containsAll(stdout, []string{"probably down"}) {
			t.Errorf("%s says:\n%s", command, stdout)
		}
	}
	if links := network.Links(); len(links) != 1 || links[0].ID != link.GetLinkId() {
		t.Fatalf("after a refusal the links are %v", links)
	}

	r.MustOperate(t, "group", "remove", "a")
	a.waitMetric(t, "releases_total", 1)
	waitLinks(t, network, 0)
	if _, _, stderr := r.Operate(t, "ping", "b", "a"); !strings.Contains(stderr, "evicted until it gets a secret") {
		t.Error(stderr)
	}

	rewrite(t, secret, sidecarSecret)
	r.MustOperate(t, "group", "add", "a", sidecarSecret, "--force")
	r.MustOperate(t, "link", "add", "a", "b")
	waitLinks(t, network, 1)
	if log := a.sidecar.Text(process.Stderr); strings.Contains(strings.ToLower(log), sidecarSecret) || a.GaveUp() != nil {
		t.Errorf("the node gave up (%v), or the log has the secret:\n%s", a.GaveUp(), log)
	}
}

func TestSidecarServesOnlyItsNode(t *testing.T) {
	t.Parallel()
	const nobody = "controller: {endpoint: http://127.0.0.1:1}"
	n := startHeld(t, simulator.NewNetwork(simulator.NetworkOptions{}), "a", nobody)
	if err := n.WaitRegistered(t.Context()); err != nil {
		t.Fatalf("without a replica: %v", err)
	}
	n.waitLog(t, "connection refused")
	stranger := authority.New(t)
	stranger.Issue(t, "node")
	for name, certificates := range map[string][]tls.Certificate{
		"no certificate":      nil,
		"another authority's": {must.Value(tls.LoadX509KeyPair(stranger.Path("node.pem"), stranger.Path("node.key")))},
		"the sidecar's own":   {must.Value(tls.LoadX509KeyPair(filepath.Join(n.dir, "sidecar.pem"), filepath.Join(n.dir, "sidecar.key")))},
	} {
		security := n.trust()
		security.Certificates = certificates
		conn := must.Value(tls.Dial("tcp", n.listen, security))
		if _, err := conn.Read(make([]byte, 1)); errors.Join(conn.Close(), err) == nil {
			t.Errorf("a client with %s is served", name)
		}
	}
	n.waitLog(t, "node.pem and node.key as its source")
	for _, path := range append(must.Value(filepath.Glob(n.dir+"/*")), n.dir) {
		if mode := must.Value(os.Stat(path)).Mode(); mode&0o077 != 0 {
			t.Errorf("%s has the mode %v", path, mode)
		}
	}
	if code := n.sidecar.Terminate(t, sidecarWait); code != 0 {
		t.Errorf("exit code %d", code)
	}
	n.startSidecar(t, nobody) // The node still has the first certificates.
	n.waitMetric(t, "node_connected", 1)
}

func TestSidecarRefusesBadSettingsAtItsStart(t *testing.T) {
	t.Parallel()
	const good = "controller: {endpoint: https://127.0.0.1:1"
	damaged := t.TempDir()
	rewrite(t, filepath.Join(damaged, "ca.pem"), "nothing")
	for _, c := range []struct{ file, flags, want string }{
		{"", "", "no replica is named"},
		{good + "}", "--listen=0.0.0.0:20000", "a loopback address"},
		{good + "}", "--admin=nowhere", "admin:"},
		{good + "}", "--dir=" + damaged, "remove " + damaged},
		{good + "}", "--server=http://127.0.0.1:1,https://127.0.0.1:2", "the same scheme"},
		{good + "}", "--server=https://site:hunter2@127.0.0.1:1", `endpoint "https://127.0.0.1:1" has a login`},
		{good + ", tls: {ca_sorce: {}}}", "", "line 1: controller.tls.ca_sorce: unknown key; did you mean ca_source?"},
		{good + ", tls: {ca_source: {type: file, path: /missing}}}", "", "/missing"},
		{good + ", tls: {ca_source: {type: spire, socket_path: agent}}}", "", "socket_path"},
		{"controller: {endpoint: http://127.0.0.1:1, tls: {ca_source: {type: file, path: ca}}}", "", "plaintext"},
		{good + ", auth: {username: u}}", "", "type is missing"},
		{good + ", auth: {type: jwt, key: {algorithm: ES256, key: {data: x}}}}", "", "a private key"},
		{good + ", auth: {type: oidc, client_id: a, client_secret: b, issuer_url: 'http://issuer.invalid'}}", "", "an https URL"},
		{good + "}\nauth: {type: shared_secret, secret: short}", "", "auth: "},
		{good + "}\nauth: {secret: x}", "", "accepted are none, shared_secret and spire"},
		{good + "}\nlog_level: loud", "", "log_level"},
		{good + "}\nlog_format: xml", "", "log_format"},
	} {
		args := append([]string{"sidecar", "-c", fileWith(t, c.file), "--dir", t.TempDir(), "--listen", process.Loopback(process.FreePort(t))}, strings.Fields(c.flags)...)
		code, _, stderr := process.Run(t, process.Spec{Name: "sidecar", Path: binaries.Path("slim-cp"), Args: args}, sidecarWait)
		if code == 0 || !strings.Contains(stderr, c.want) {
			t.Errorf("%s %s: want %q, got exit code %d: %s", c.file, c.flags, c.want, code, stderr)
		}
	}
}

func TestSidecarStartsWithTheFileOfItsPage(t *testing.T) {
	t.Parallel()
	text := strings.NewReplacer("/etc/slim/ca.pem", authority.New(t).CA(), "/etc/slim/secret", fileWith(t, sidecarSecret), "slim-cp.example.org", "127.0.0.1").
		Replace(page.Blocks(t, "sidecar.md")[0].Text)
	n := &heldNode{dir: t.TempDir(), listen: process.Loopback(process.FreePort(t)), admin: process.Loopback(process.FreePort(t))}
	n.startSidecar(t, text)
	manual := string(must.Value(os.ReadFile("../../docs/sidecar.md")))
	all, _ := scrape.Get(t, n.admin)
	for name := range all.Series {
		if strings.HasPrefix(name, "slimcp_sidecar_") && !strings.Contains(manual, "`"+name+"`") {
			t.Errorf("the page lacks the metric %s", name)
		}
	}
}

// BenchmarkSidecar compares a node behind a sidecar with one that connects by itself. An announcement
// takes until a third node has its route. Then the sidecar passes on 10,000 routes, and their lists.
func BenchmarkSidecar(b *testing.B) {
	r, network := replicaWith(b, plainTLS, `topology: {links: [{group: "*", neighbors: ["*"]}]}`+"\nlimits: {names_per_node: 20000}\nreconciler: {reconcile_period: 2s}"),
		simulator.NewNetwork(simulator.NetworkOptions{})
	held := startHeld(b, network, "held", "controller: {endpoint: http://"+r.Southbound+"}")
	direct, far := startSimulated(b, network, "direct", r.Southbound, nil), startSimulated(b, network, "far", r.Southbound, nil)
	r.MustOperate(b, "status", "--wait", "--expect-nodes", "3")
	times := map[*simulator.Node][]time.Duration{}
	for i := 0; b.Loop(); i++ {
		for _, node := range []*simulator.Node{held.Node, direct} {
			name, began := simulator.InstanceName("org", node.Group(), fmt.Sprint(i)), time.Now()
			node.Announce(name)
			for tick := time.Tick(100 * time.Microsecond); network.Share(far.ID(), name) < 1 && time.Since(began) < sidecarWait; {
				<-tick
			}
			times[node] = append(times[node], time.Since(began))
			r.MustOperate(b, "status", "--wait")
		}
	}
	for node, all := range times {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2].Seconds()*1000, node.Group()+"-ms")
	}
	for i := range 10_000 {
		far.Announce(simulator.InstanceName("org", "many", fmt.Sprint(i)))
	}
	var most uint64
	for range 10 {
		r.MustOperate(b, "status", "--wait", "--timeout", "2m")
		r.MustOperate(b, "route", "list", "-n", held.ID())
		most = max(most, must.Value(must.Value(procfs.NewProc(held.sidecar.Pid())).NewStatus()).RssAnon)
	}
	b.ReportMetric(float64(len(held.Table())), "routes")
	b.ReportMetric(float64(most)/1e6, "anonymous-MB")
}
