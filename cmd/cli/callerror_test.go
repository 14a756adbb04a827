package cli

import (
	"crypto/tls"
	"io"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/test/rig/authority"
)

// hanger accepts connections and hangs up: it wants something that the client does
// not give.
func hanger(t *testing.T) string {
	t.Helper()
	listener := listen(t)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = io.ReadFull(conn, make([]byte, 1))
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() { _ = listener.Close() })
	return listener.Addr().String()
}

// TestConnectionHints: what a security mismatch looks like is not what it is.
func TestConnectionHints(t *testing.T) {
	trusted := authority.New(t)
	certificate, key := trusted.IssueFiles(t, "server")
	pair, err := tls.LoadX509KeyPair(certificate, key)
	if err != nil {
		t.Fatal(err)
	}
	secured := func(t *testing.T, auth tls.ClientAuthType) string {
		return serve(t, &stub{}, grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: auth})))
	}
	const wantsTLS = "the server may want TLS: use a context, as with SLIM_CP_CONTEXTS_FILE=operators/admin/contexts.yaml " +
		"in a generated directory, or see --tls.ca_file"
	const noTLS = "the server may not speak TLS: ask http://"
	for name, c := range map[string]struct {
		address func(*testing.T) string
		flags   string
		want    string
	}{
		"plain text to TLS":           {func(t *testing.T) string { return secured(t, tls.NoClientCert) }, "", wantsTLS},
		"plain text to what hangs up": {hanger, "", wantsTLS},
		"TLS to plain text":           {func(t *testing.T) string { return serve(t, &stub{}) }, "--tls.insecure_skip_verify", noTLS},
		"no client certificate": {
			func(t *testing.T) string { return secured(t, tls.RequireAnyClientCert) },
			"--tls.ca_file " + trusted.CA(), "the server may want a client certificate: see --tls.cert_file and --tls.key_file",
		},
		"another authority": {
			func(t *testing.T) string { return secured(t, tls.NoClientCert) },
			"--tls.ca_file " + authority.New(t).CA(), "--tls.ca_file names the file with the CA to trust",
		},
	} {
		t.Run(name, func(t *testing.T) {
			isolate(t)
			got := run(t, Options{}, append([]string{"node", "list", "--server", c.address(t)}, strings.Fields(c.flags)...)...)
			if got.Code != exit.Failed {
				t.Errorf("exit code %d", got.Code)
			}
			checkErrorLine(t, got.Stderr, "UNAVAILABLE", " ("+c.want)
			if c.want == wantsTLS && strings.Contains(got.Stderr, "preface") {
				t.Errorf("the error has gRPC's words: %s", got.Stderr)
			}
		})
	}
}

// Who listens but does not know the service is another port.
func TestWrongPort(t *testing.T) {
	isolate(t)
	listener := listen(t)
	server := grpc.NewServer()
	done := make(chan struct{})
	go func() { defer close(done); _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Stop(); <-done })
	got := run(t, Options{}, "node", "list", "--server", listener.Addr().String())
	if got.Code != exit.Failed {
		t.Errorf("exit code %d", got.Code)
	}
	checkErrorLine(t, got.Stderr, "UNIMPLEMENTED", "not the northbound port")
}
