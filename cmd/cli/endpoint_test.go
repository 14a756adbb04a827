package cli

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// TestSlimCPVariables: slim-cp has variables of its own and no client file; a
// config.yaml in its folder is the server's.
func TestSlimCPVariables(t *testing.T) {
	isolate(t)
	server := &stub{}
	t.Setenv("SLIM_CP_SERVER", serve(t, server))
	t.Setenv("SLIM_CP_BASIC_AUTH_CREDS", "ann:secret")
	t.Setenv("SLIMCTL_COMMON_OPTS_SERVER", "127.0.0.1:1")
	clitest.WriteFile(t, "config.yaml", "endpoint: 127.0.0.1:1\nnorthbound: [")
	if got := run(t, Options{}, "node", "list"); got.Code != exit.Done {
		t.Fatalf("exit code %d: %s", got.Code, got.Stderr)
	}
	if got, want := server.lastAuthorization(), "Basic YW5uOnNlY3JldA=="; got != want {
		t.Errorf("authorization %q, want %q", got, want)
	}
}

func TestAuthorization(t *testing.T) {
	const bearer, basic = "Bearer abc.def", "Basic YW5uOnNlY3JldA=="
	cases := []struct {
		name, file, line string
		token            bool
		want             string
	}{
		{name: "none"},
		{name: "flag", line: "-b ann:secret", want: basic},
		{name: "flag before file and token", line: "-b ann:secret", file: "auth: {type: basic, username: x, password: y}", token: true, want: basic},
		{name: "file", file: "auth: {type: basic, username: ann, password: '${env:OPERATOR_TEST_PASSWORD}'}", want: basic},
		{name: "file's password from another file", file: "auth: {type: basic, username: ann, password: '${file:password}'}", want: basic},
		{name: "file before token", file: "auth: {type: basic, username: ann, password: secret}", token: true, want: basic},
		{name: "token", token: true, want: bearer},
		{name: "token for a file without auth", file: "auth: {type: none}", token: true, want: bearer},
		{name: "file's token", file: "auth: {type: static_jwt, file: other-token}", want: bearer},
		{name: "file's token, older key", file: "auth: {type: static_jwt, token_file: other-token}", want: bearer},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			home := isolate(t)
			t.Setenv("OPERATOR_TEST_PASSWORD", "secret")
			clitest.WriteFile(t, "other-token", "abc.def\n")
			clitest.WriteFile(t, "password", "secret\n")
			if c.file != "" {
				clitest.WriteFile(t, "config.yaml", c.file)
			}
			if c.token {
				clitest.WriteFile(t, filepath.Join(home, ".slimctl", "token"), "abc.def\n")
			}
			server := &stub{}
			arguments := append(strings.Fields("c n ls "+c.line), "--server", serve(t, server))
			if got := run(t, Options{Dialect: Slimctl}, arguments...); got.Code != exit.Done {
				t.Fatalf("exit code %d: %s", got.Code, got.Stderr)
			}
			if got := server.lastAuthorization(); got != c.want {
				t.Errorf("authorization %q, want %q", got, c.want)
			}
		})
	}
}

// TestBadClientFiles checks that an error names the file and the trouble.
func TestBadClientFiles(t *testing.T) {
	cases := []struct {
		file string
		want []string
	}{
		{"endpoint: [", []string{"config.yaml"}},
		{"endpoint: {a: b}", []string{"config.yaml", "line 1"}},
		{"\nendpoint: '${env:OPERATOR_TEST_UNSET}'", []string{"config.yaml", "line 2", "${env:OPERATOR_TEST_UNSET}", "not set"}},
		{"endpoint: '${vault:x}'", []string{"${vault:x}", "accepted"}},
		{"endpoint: '${x}'", []string{"${x}", "accepted"}},
		{"endpoint: '${file:missing}'", []string{"${file:missing}"}},
		{"endpoint: nowhere", []string{"config.yaml: endpoint", `"nowhere"`, "HOST:PORT"}},
		{"request_timeout: 5", []string{"config.yaml", "request_timeout", `"5"`}},
		{"auth: {type: oidc}", []string{"config.yaml", "auth.type", `"oidc"`, "basic"}},
		{"auth: {type: static_jwt}", []string{"config.yaml", "static_jwt", "file"}},
		{"auth: {type: static_jwt, file: missing}", []string{"missing"}},
		{"{endpoint: 'h:1', tls: {ca_file: missing}}", []string{"tls.ca_file", "missing"}},
		{"{endpoint: 'h:1', tls: {ca_file: config.yaml}}", []string{"config.yaml", "no PEM certificate"}},
		{"{endpoint: 'h:1', tls: {ca_source: {type: spire}}}", []string{"tls.ca_source.type", `"spire"`, "accepted"}},
		{"{endpoint: 'h:1', tls: {source: {type: spire}}}", []string{"tls.source.type", `"spire"`, "accepted"}},
		{"{endpoint: 'h:1', tls: {cert_file: missing, key_file: missing}}", []string{"client certificate", "missing"}},
	}
	for _, c := range cases {
		t.Run(c.file, func(t *testing.T) {
			isolate(t)
			clitest.WriteFile(t, "config.yaml", c.file)
			got := run(t, Options{Dialect: Slimctl}, "c", "n", "ls")
			if got.Code == exit.Done || got.Stdout != "" {
				t.Errorf("exit code %d, stdout %q", got.Code, got.Stdout)
			}
			checkErrorLine(t, got.Stderr, c.want...)
		})
	}
}

// TestTLS asks a server that wants client certificates, in every way to name
// files, and in ways that must not work.
func TestTLS(t *testing.T) {
	isolate(t)
	trusted := authority.New(t)
	serverCertificate, serverKey := trusted.IssueFiles(t, "server")
	pair, err := tls.LoadX509KeyPair(serverCertificate, serverKey)
	if err != nil {
		t.Fatal(err)
	}
	clients := trusted.Trust().RootCAs
	address := serve(t, &stub{}, grpc.Creds(credentials.NewTLS(&tls.Config{
		Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: clients,
	})))
	certificate, key := trusted.IssueFiles(t, "client")
	pairFlags := "--tls.cert_file " + certificate + " --tls.key_file " + key
	inline := func(path string) string {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return "'" + strings.ReplaceAll(string(content), "\n", "\n\n    ") + "'"
	}
	cases := []struct {
		name, file, line string
		want             int
	}{
		{name: "flags", line: "--server " + address + " --tls.ca_file " + trusted.CA() + " " + pairFlags},
		{name: "https", line: "--server https://" + address + " --tls.ca_file " + trusted.CA() + " " + pairFlags},
		{name: "unverified", line: "--server " + address + " --tls.insecure_skip_verify " + pairFlags},
		{name: "file, older keys", file: "endpoint: " + address + "\ntls: {ca_file: " + trusted.CA() + ", cert_file: " + certificate + ", key_file: " + key + "}"},
		{name: "file, newer keys", file: "endpoint: " + address + "\ntls: {ca_source: {type: file, path: " + trusted.CA() + "}, source: {type: file, cert: " + certificate + ", key: " + key + "}}"},
		{name: "file, inline", file: "endpoint: " + address + "\ntls:\n  ca_source:\n    type: pem\n    data: " + inline(trusted.CA()) + "\n  include_system_ca_certs_pool: false\n  source:\n    type: pem\n    cert: " + inline(certificate) + "\n    key: " + inline(key)},
		{name: "flags over the file", file: "endpoint: " + address + "\ntls: {ca_source: {type: file, path: missing}, source: {type: file, cert: missing, key: missing}}", line: "--tls.ca_file " + trusted.CA() + " " + pairFlags},
		{name: "plain text", line: "--server " + address, want: exit.Failed},
		{name: "unknown authority", line: "--server " + address + " " + pairFlags, want: exit.Failed},
		{name: "another authority", line: "--server " + address + " --tls.ca_file " + authority.New(t).CA() + " " + pairFlags, want: exit.Failed},
		{name: "no client certificate", line: "--server " + address + " --tls.ca_file " + trusted.CA(), want: exit.Failed},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			isolate(t)
			if c.file != "" {
				clitest.WriteFile(t, "config.yaml", c.file)
			}
			got := run(t, Options{Dialect: Slimctl}, strings.Fields("c n ls "+c.line)...)
			if got.Code != c.want {
				t.Errorf("exit code %d, want %d: %s", got.Code, c.want, got.Stderr)
			}
		})
	}
}
