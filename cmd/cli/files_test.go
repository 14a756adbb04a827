package cli

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/tap"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	testca "github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

func TestEveryFileArgumentMayBeStandardInput(t *testing.T) {
	isolate(t)
	s := &stub{}
	server := " --server " + serve(t, s)
	for line, given := range map[string]string{
		"config check -":                    "{}",
		"topology apply -c -" + server:      "{}",
		"snapshot inspect -":                string(savedState(t)),
		"snapshot restore -" + server:       string(savedState(t)),
		"node list --token-file -" + server: "token",
	} {
		clitest.WantOutcome(t, runWith(t, given, Options{}, strings.Fields(line)...), exit.Done)
	}
	if string(s.snapshot) != string(savedState(t)) {
		t.Error("the snapshot did not arrive")
	}
	clitest.WantOutcome(t, runWith(t, "token", Options{}, strings.Fields("group add a --secret-file - --token-file -"+server)...), exit.Failed, "cannot be a token too")
	clitest.WantOutcome(t, run(t, Options{}, strings.Fields("context add a --token-file -"+server)...), exit.Usage, "standard input")
}

func TestWaitForAPipeEndsAtTheTimeout(t *testing.T) {
	isolate(t)
	server := serve(t, &stub{})
	for i, line := range []string{"snapshot restore", "topology apply -c", "group add a --secret-file", "node list --token-file", "node list --tls.ca_file"} {
		pipe := fmt.Sprint("silent-", i)
		if err := syscall.Mkfifo(pipe, 0o600); err != nil {
			t.Fatal(err)
		}
		clitest.WantOutcome(t, run(t, Options{}, strings.Fields(line+" "+pipe+" --timeout 10ms --server "+server)...), exit.Failed, pipe, "has not closed it")
		clitest.WriteFile(t, pipe, "") // This ends the reader that was left behind.
	}
}

func TestClientFilesAsPeopleSaveThem(t *testing.T) {
	isolate(t)
	s := &stub{}
	server := serve(t, s)
	clitest.WriteFile(t, "token", "\xff\xfet\x00o\x00k\x00\r\x00\n\x00")
	runLine(t, server, "node list --token-file token", exit.Done)
	if got := s.lastAuthorization(); got != "Bearer tok" {
		t.Errorf("%q", got)
	}
	clitest.WriteFile(t, "secret", "\ufeffplain\r\n")
	runLine(t, server, "group add a --secret-file secret", exit.Done)
	if got := s.lastRequest().(interface{ GetSecret() string }).GetSecret(); got != "plain" {
		t.Errorf("%q", got)
	}
	clitest.WriteFile(t, "secret", "plain \n")
	clitest.WantParts(t, runLine(t, server, "group add a --secret-file secret", exit.Done).Stderr, "white space")
	clitest.WriteFile(t, "token", "\n")
	clitest.WantParts(t, runLine(t, server, "node list --token-file token", exit.Done).Stderr, "token is empty")
	clitest.WriteFile(t, "token", "“tok”")
	clitest.WantParts(t, runLine(t, server, "node list --token-file token", exit.Failed).Stderr, "U+201C")

	clitest.WriteFile(t, "config.yaml", "---\n---\nauth: {type: basic, username: a, password: “b”}\n---\n")
	clitest.WantOutcome(t, run(t, Options{Dialect: Slimctl}, "c", "node", "list", "--server", server), exit.Done, "config.yaml: line 3: auth.password: curly quotes")

	if err := os.Truncate("config.yaml", 32<<20); err != nil {
		t.Fatal(err)
	}
	clitest.WantOutcome(t, run(t, Options{Dialect: Slimctl}, "c", "node", "list", "--server", server), exit.Failed, "larger than 1 MiB")
	clitest.WantParts(t, runLine(t, server, "node list --token-file config.yaml", exit.Failed).Stderr, "larger than 64 KiB")
	clitest.WantParts(t, runLine(t, server, "node list --tls.ca_file config.yaml", exit.Failed).Stderr, "larger than 16 MiB")
}

func TestSecondDocumentIsNotLost(t *testing.T) {
	isolate(t)
	const two = "contexts: {a: {server: 'a:1'}}\n---\ncontexts: {b: {server: 'b:1'}}\n"
	clitest.WriteFile(t, "two.yaml", two)
	t.Setenv(client.ContextsVariable, "two.yaml")
	clitest.WantOutcome(t, run(t, Options{}, "context", "use", "a"), exit.Failed, "line 2: a second document")
	if output, code := runConfig(t, "two.yaml", "set", "server", "c:1"); code != exit.Failed {
		t.Errorf("%d: %s", code, output)
	}
	if content, _ := os.ReadFile("two.yaml"); string(content) != two {
		t.Errorf("the file is now:\n%s", content)
	}
}

// servingAs starts a control plane whose certificate has one name, and passes on the headers of calls.
func servingAs(t *testing.T, name string) (address, caFile string, headers chan metadata.MD) {
	t.Helper()
	ca := testca.New(t)
	ca.Issue(t, "s", name)
	pair, err := tls.LoadX509KeyPair(ca.Path("s.pem"), ca.Path("s.key"))
	if err != nil {
		t.Fatal(err)
	}
	headers = make(chan metadata.MD, 10)
	return serve(t, &stub{}, grpc.Creds(credentials.NewServerTLSFromCert(&pair)), grpc.InTapHandle(func(ctx context.Context, info *tap.Info) (context.Context, error) {
		headers <- info.Header
		return ctx, nil
	})), ca.CA(), headers
}

func TestServerNameIsAFlag(t *testing.T) {
	isolate(t)
	address, ca, _ := servingAs(t, "cp.test")
	line := "node list --tls.ca_file " + ca + " --tls.server_name "
	clitest.WantParts(t, runLine(t, address, line+"other.test", exit.Failed).Stderr, "valid for", "(--tls.server_name")
	runLine(t, address, line+"cp.test", exit.Done)
	clitest.WantOutcome(t, run(t, Options{}, "context", "add", "a", "--server", address, "--tls.server_name", "other.test", "--tls.ca_file", ca), exit.Done)
	clitest.WantOutcome(t, run(t, Options{}, "node", "list", "--context", "a"), exit.Failed, "other.test")
}

func TestUpstreamsNameHeadersAndProxy(t *testing.T) {
	isolate(t)
	address, ca, headers := servingAs(t, "cp.test")
	proxy, asked := listen(t), make(chan *http.Request, 1)
	defer proxy.Close()
	go func() {
		conn, err := proxy.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		request, _ := http.ReadRequest(bufio.NewReader(conn))
		asked <- request
		server, err := net.Dial("tcp", address)
		if err != nil {
			return
		}
		fmt.Fprint(conn, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			_, _ = io.Copy(server, conn)
			_ = server.Close()
		}()
		_, _ = io.Copy(conn, server)
	}()
	clitest.WriteFile(t, "config.yaml", fmt.Sprintf("endpoint: https://127.0.0.9:1\nserver_name: cp.test\norigin: https://front.test\nheaders: {X-Tenant: ours}\n"+
		"tls: {ca_file: %s}\nproxy: {url: 'http://%s', username: u, password: p, headers: {X-Via: yes}}", ca, proxy.Addr()))
	if got := run(t, Options{Dialect: Slimctl}, "c", "node", "list"); got.Code != exit.Done {
		t.Fatal(got.Stderr)
	}
	if r := <-asked; r.Method != http.MethodConnect || r.Host != "127.0.0.9:1" || r.Header.Get("Proxy-Authorization") != "Basic dTpw" || r.Header.Get("X-Via") != "yes" {
		t.Errorf("%+v", r)
	}
	if got := <-headers; fmt.Sprint(got["x-tenant"], got[":authority"]) != "[ours] [front.test]" {
		t.Error(got)
	}
}

func TestUpstreamsHelpAndEndlessTimeout(t *testing.T) {
	isolate(t)
	clitest.WantOutcome(t, run(t, Options{Dialect: Slimctl}, "controller", "help"), exit.Done, "Available Commands")
	clitest.WantOutcome(t, run(t, Options{Dialect: Slimctl}, "controller", "help", "route", "list"), exit.Done, "--origin-node-id")
	clitest.WantOutcome(t, run(t, Options{Dialect: Slimctl}, "c", "node", "list", "--timeout", "0s", "--server", serve(t, &stub{})), exit.Done)
}

func TestRestoreDryRunSendsNothing(t *testing.T) {
	isolate(t)
	s := &stub{snapshot: stateOf(t, "other", nil)}
	server := serve(t, s)
	clitest.WriteFile(t, "saved", string(savedState(t)))
	clitest.WantParts(t, runLine(t, server, "snapshot restore saved --dry-run", exit.Failed).Stderr, "another cluster", "--force")
	clitest.WantParts(t, runLine(t, server, "snapshot restore saved --dry-run --force", exit.Done).Stdout, "Would replace", "Nothing was changed")
	if slices.Contains(s.methods, "RestoreSnapshot") {
		t.Errorf("the calls were %q", s.methods)
	}
}

func TestConfigCheckFindsWhatServeWould(t *testing.T) {
	isolate(t)
	secrets := func(count int) string {
		var text strings.Builder
		for i := range count {
			fmt.Fprintf(&text, "group-%d: s%043d, ", i, i)
		}
		return "topology: {registration_auth: {type: shared_secret, secrets: {" + text.String() + "}}}"
	}
	north := func(keys string) string { return "northbound: {endpoint: '127.0.0.1:1', " + keys + "}" }
	const plain = "tls: {insecure: true}, "
	for _, test := range [][2]string{
		{secrets(8000), ""},
		{secrets(10_000), "topology: the fleet configuration has"},
		{secrets(8000) + "\nencryption: {keys: [" + strings.Repeat("A", 43) + "=]}", "512 KiB"},
		{north("tls: {source: {type: pem, cert: x, key: y}}"), "northbound.tls.source: the certificate: no PEM"},
		{north("tls: {source: {type: file, cert: x, key: y}}"), ""},
		{north("tls: {source: {type: file, cert: x, key: y}, client_ca: {type: pem, data: z}}"), "northbound.tls.client_ca: no PEM"},
		{north(plain + "auth: {type: jwt, key: {type: decoding, algorithm: HS256, key: {data: short}}}"), "northbound.auth.key: a secret of less"},
		{north(plain + "auth: {type: spire, socket_path: agent.sock}"), "northbound.auth.socket_path"},
		{north("tls: {source: {type: file, cert: x, key: y}, client_ca: {type: spire, socket_path: /s, trust_domains: [A B]}}"), "client_ca.trust_domains"},
		{"topology: {registration_auth: {type: spire, socket_path: agent.sock}}", "registration_auth.socket_path"},
		{"tracing: {opentelemetry: {enabled: true, grpc: {endpoint: 'https://c', tls: {ca_source: {type: pem, data: z}}}}}", "ca_source: no PEM"},
		{"northbound: {endpoint: '127.0.0.1:50052', " + plain + "}", "the port of northbound"},
		{"admin: {endpoint: 'unix:///" + strings.Repeat("x", 120) + "'}", "admin.endpoint: the path of a socket"},
	} {
		clitest.WriteFile(t, "x.yaml", test[0])
		code := exit.Failed
		if test[1] == "" {
			code = exit.Done
		}
		clitest.WantOutcome(t, run(t, Options{}, "config", "check", "x.yaml"), code, test[1])
	}
}

func TestABlockThatCannotBeReadInAClientsBundleIsAWarning(t *testing.T) {
	isolate(t)
	address, ca, _ := servingAs(t, "cp.test")
	good, err := os.ReadFile(ca)
	if err != nil {
		t.Fatal(err)
	}
	const damaged = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
	const line = "node list --tls.ca_file bundle.pem --tls.server_name cp.test"
	clitest.WriteFile(t, "bundle.pem", damaged+string(good))
	clitest.WantParts(t, runLine(t, address, line, exit.Done).Stderr, "Warning: tls.ca_file", "bundle.pem")
	clitest.WriteFile(t, "bundle.pem", damaged)
	clitest.WantParts(t, runLine(t, address, line, exit.Failed).Stderr, "bundle.pem")
}

// The YAML library reports each pair of equal keys, which takes the square of their number.
func TestARepeatedKeyGivesAShortError(t *testing.T) {
	isolate(t)
	t.Setenv(client.ContextsVariable, "config.yaml")
	for _, c := range []struct {
		dialect   Dialect
		line, key string
	}{
		{Slimctl, "c n ls", "endpoint"},
		{SlimCP, "context list", "current_context"},
		{SlimCP, "config check config.yaml", "dir"},
	} {
		clitest.WriteFile(t, "config.yaml", strings.Repeat(c.key+": a\n", 500))
		got := run(t, Options{Dialect: c.dialect}, strings.Fields(c.line)...)
		if said := got.Stdout + got.Stderr; len(said) > 500 || !strings.Contains(said, c.key+": the key is there twice") {
			t.Errorf("%s says %d bytes: %.200s", c.line, len(said), said)
		}
	}
}
