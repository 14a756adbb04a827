package server

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/network/listener"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/authority"
)

// certified is a southbound listener with a certificate from files, beside one
// without TLS, and its clock.
type certified struct {
	*testing.T
	authority    *authority.Authority
	log          bytes.Buffer
	certificates *certWatcher
	servers      grpcServers
	security     *auth.Security
	now          time.Time
}

func newCertified(t *testing.T) *certified {
	t.Helper()
	c := &certified{T: t, authority: authority.New(t), now: time.Now()}
	c.certificates = &certWatcher{logger: hclog.New(&hclog.LoggerOptions{Output: &c.log})}
	for range 2 {
		port, err := listener.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = port.Close() })
		c.servers.south = append(c.servers.south, &grpcServer{listener: port, pausable: port, forNodes: true})
	}
	var err error
	c.security, err = auth.NewSecurity("southbound[0].tls", config.ServerTLS{Version: config.TLS13, Source: config.CertificateSource{
		Type: config.SourceFile, CertFile: c.authority.Path("south.pem"), KeyFile: c.authority.Path("south.key"),
	}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	c.certificates.add("southbound[0]", c.security, func(valid bool) error { return c.servers.setCertificateValid(c.servers.south[0], valid) })
	return c
}

// update lets time pass and has the files read.
func (c *certified) update(later time.Duration) {
	c.now = c.now.Add(later)
	c.certificates.reloadAll(c.now)
}

// want checks whether the listeners take connections.
func (c *certified) want(when string, open ...bool) {
	c.Helper()
	for i, each := range c.servers.south {
		conn, err := net.Dial("tcp", each.listener.Addr().String())
		if err == nil {
			_ = conn.Close()
		}
		if (err == nil) != open[i] {
			c.Errorf("%s: listener %d: %v", when, i, err)
		}
	}
}

func (c *certified) lines(level string) []string {
	var lines []string
	for line := range strings.Lines(c.log.String()) {
		if strings.Contains(line, level) {
			lines = append(lines, line)
		}
	}
	return lines
}

// A listener is closed while it has no valid certificate, and the others are not.
func TestListenerWithoutAValidCertificateIsClosed(t *testing.T) {
	c := newCertified(t)
	if err := c.servers.resumeSouthbound(); err != nil {
		t.Fatal(err)
	}
	c.update(0)
	c.update(time.Minute)
	c.want("without a certificate", false, true)
	if lines := c.lines("[ERROR]"); len(lines) != 1 || !strings.Contains(lines[0], "listener=southbound[0]") || !strings.Contains(lines[0], "south.pem") {
		t.Errorf("errors: %q", lines)
	}
	if notes := c.certificates.statusNotes(); len(notes) != 1 || !strings.Contains(notes[0], "southbound[0]") || !c.servers.south[0].lacksCertificate || c.servers.southLacksCertificates() {
		t.Errorf("notes: %q", notes)
	}

	c.authority.Issue(t, "south")
	c.update(0)
	c.want("with a certificate", true, true)
	c.shake()

	c.update(2 * time.Hour)
	c.want("when it has expired", false, true)
	if lines := c.lines("[ERROR]"); len(lines) != 2 || !strings.Contains(lines[1], "expired") {
		t.Errorf("errors: %q", lines)
	}

	if err := c.servers.pauseSouthbound(); err != nil {
		t.Fatal(err)
	}
	c.authority.IssueUntil(t, c.now.Add(24*time.Hour), "south")
	c.update(0)
	c.want("when nodes must not come", false, false)
	if err := c.servers.resumeSouthbound(); err != nil {
		t.Fatal(err)
	}
	c.want("when they may", true, true)
	if notes := c.certificates.statusNotes(); len(notes) != 0 {
		t.Errorf("notes: %q", notes)
	}
}

func TestStatusNamesTheCertificateThatExpiresFirst(t *testing.T) {
	if first := new(certWatcher).firstToExpire(); first != nil {
		t.Errorf("without TLS it is %v", first)
	}
	c := newCertified(t)
	other, err := auth.NewSecurity("northbound[0].tls", config.ServerTLS{Version: config.TLS13, Source: config.CertificateSource{
		Type: config.SourceFile, CertFile: c.authority.Path("north.pem"), KeyFile: c.authority.Path("north.key"),
	}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	c.certificates.add("northbound[0]", other, func(bool) error { return nil })
	want := func(expected *slimcppb.CertificateExpiry) {
		t.Helper()
		c.update(0)
		if got := c.certificates.firstToExpire(); !proto.Equal(got, expected) {
			t.Errorf("it is %v, want %v", got, expected)
		}
	}
	issue := func(name string, age, left time.Duration) int64 {
		c.authority.IssueWith(t, name, func(issued *x509.Certificate) { issued.NotBefore, issued.NotAfter = c.now.Add(-age), c.now.Add(left) })
		return c.now.Add(left).Unix()
	}
	south := issue("south", time.Minute, 30*time.Minute)
	want(&slimcppb.CertificateExpiry{Listener: "northbound[0]", NeedsRenewal: true})
	north := issue("north", time.Hour, 10*time.Minute)
	want(&slimcppb.CertificateExpiry{Listener: "northbound[0]", Subject: "CN=north", NotAfterUnixSeconds: north, NeedsRenewal: true})
	issue("north", time.Minute, 40*time.Minute)
	want(&slimcppb.CertificateExpiry{Listener: "southbound[0]", Subject: "CN=south", NotAfterUnixSeconds: south})
}

// shake has a client shake hands with the listener.
func (c *certified) shake() {
	c.Helper()
	served := make(chan error, 1)
	go func() {
		conn, err := c.servers.south[0].listener.Accept()
		for err == nil { // want left some behind
			secured := tls.Server(conn, c.security.Server())
			if secured.Handshake() == nil {
				served <- secured.Close()
				return
			}
			conn, err = c.servers.south[0].listener.Accept()
		}
		served <- err
	}()
	client, err := tls.Dial("tcp", c.servers.south[0].listener.Addr().String(), c.authority.Trust())
	if err != nil {
		c.Fatal(err)
	}
	_ = client.Close()
	if err := <-served; err != nil {
		c.Error(err)
	}
}

// Files that cannot be used, half written perhaps, replace no certificate that is good.
// This guards against the fault in grpc/grpc#15735.
func TestCertificateStaysUntilItsFilesAreGood(t *testing.T) {
	c := newCertified(t)
	if err := c.servers.resumeSouthbound(); err != nil {
		t.Fatal(err)
	}
	c.authority.IssueUntil(t, c.now.Add(100*24*time.Hour), "south")
	c.update(0)
	before := c.security.Expires()
	if err := os.WriteFile(c.authority.Path("south.key"), []byte("half a"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.update(time.Second)
	c.update(time.Second)
	c.want("with a bad file", true, true)
	if warnings := c.lines("[WARN]"); len(warnings) != 1 || len(c.lines("[ERROR]")) != 0 {
		t.Errorf("the log is:\n%s", &c.log)
	}
	c.authority.IssueUntil(t, c.now.Add(200*24*time.Hour), "south")
	c.update(time.Second)
	if expires := c.security.Expires(); !expires.After(before) {
		t.Errorf("it still expires at %s", expires)
	}
	c.shake()
}

func TestCertificateThatExpiresSoonIsNamedOnceADay(t *testing.T) {
	const day = 24 * time.Hour
	c := newCertified(t)
	c.authority.IssueWith(t, "south", func(leaf *x509.Certificate) { leaf.NotBefore, leaf.NotAfter = c.now.Add(-334*day), c.now.Add(31*day) })
	c.update(0)
	if len(c.lines("[WARN]")) != 0 || len(c.certificates.statusNotes()) != 0 {
		t.Errorf("31 days before:\n%s", &c.log)
	}
	c.update(day + time.Hour)
	c.update(10 * time.Second)
	if lines := c.lines("[WARN]"); len(lines) != 1 || !strings.Contains(lines[0], "listener=southbound[0]") {
		t.Errorf("less than 30 days before: %q", lines)
	}
	if notes := c.certificates.statusNotes(); len(notes) != 1 || !strings.Contains(notes[0], `"CN=south" expires on `) {
		t.Errorf("less than 30 days before, the notes are %q", notes)
	}
	c.update(day)
	if lines := c.lines("[WARN]"); len(lines) != 2 {
		t.Errorf("a day later: %q", lines)
	}
	c.authority.IssueUntil(t, c.now.Add(90*day), "south")
	c.update(day)
	if lines := c.lines("[WARN]"); len(lines) != 2 || len(c.certificates.statusNotes()) != 0 {
		t.Errorf("when it was renewed: %q", lines)
	}
}

func TestClientsThatCouldNotConnectAgainAreNamed(t *testing.T) {
	ca, next := authority.New(t), authority.New(t)
	ca.Issue(t, "south")
	ca.IssueUntil(t, time.Now().Add(10*time.Minute), "node")
	security, err := auth.NewSecurity("southbound.tls", config.ServerTLS{
		Source:   config.CertificateSource{Type: config.SourceFile, CertFile: ca.Path("south.pem"), KeyFile: ca.Path("south.key")},
		ClientCA: config.CASource{Type: config.SourceFile, File: ca.CA()},
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	all := &certWatcher{logger: hclog.NewNullLogger()}
	clients := all.add("southbound", security, func(bool) error { return nil })
	want := func(later time.Duration, text string) {
		t.Helper()
		all.reloadAll(time.Now().Add(later))
		if notes := strings.Join(all.statusNotes(), "\n"); !strings.Contains(notes, text) || text == "" && notes != "" {
			t.Errorf("notes %q, want %q", notes, text)
		}
	}
	want(0, "")
	here, there := net.Pipe()
	settings := ca.Client(t, "node")
	settings.ServerName = "127.0.0.1"
	go func() { _, _ = io.Copy(io.Discard, tls.Client(there, settings)) }()
	conn, _, err := loggingCredentials{credentials.NewTLS(security.Server()), hclog.NewNullLogger(), clients}.ServerHandshake(here)
	if err != nil {
		t.Fatal(err)
	}
	want(0, "")
	want(20*time.Minute, `1 of its clients could not connect again: the certificate "CN=node" from pipe has expired`)
	if err := os.Rename(next.CA(), ca.CA()); err != nil {
		t.Fatal(err)
	}
	want(0, "no longer vouches for")
	_ = conn.Close()
	want(0, "")
	want(45*time.Minute, `the clients' CA "CN=authority" expires on `)
}
