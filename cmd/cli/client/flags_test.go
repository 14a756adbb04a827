package client

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/slim-cp/slim-cp/internal/network/dial"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// resolveLine parses connection flags as slimctl does and resolves them to one
// endpoint.
func resolveLine(t *testing.T, line string) (Endpoint, error) {
	t.Helper()
	endpoints, err := resolveAll(t, line)
	if err != nil {
		return Endpoint{}, err
	}
	if len(endpoints) != 1 {
		t.Fatalf("endpoints %v", endpoints)
	}
	return endpoints[0], nil
}

func resolveAll(t *testing.T, line string) ([]Endpoint, error) {
	t.Helper()
	var connection connectionFlags
	v := Slimctl
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	connection.define(flags, v, DefaultServer)
	if err := flags.Parse(strings.Fields(line)); err != nil {
		t.Fatal(err)
	}
	return connection.resolve(t.Context(), flags, v, DefaultServer)
}

// TestServerAndScheme checks who is asked, and whether over TLS.
func TestServerAndScheme(t *testing.T) {
	cases := []struct {
		name, file, line, environment string
		address                       string
		secure                        bool
	}{
		{name: "default", address: "127.0.0.1:50051"},
		{name: "flag", line: "--server cp.example:1", address: "cp.example:1"},
		{name: "environment", environment: "env.example:2", address: "env.example:2"},
		{name: "flag before environment", environment: "env.example:2", line: "--server cp.example:1", address: "cp.example:1"},
		{name: "flag before file", file: "endpoint: file.example:3", line: "--server cp.example:1", address: "cp.example:1"},
		{name: "environment before file", file: "endpoint: file.example:3", environment: "env.example:2", address: "env.example:2"},
		{name: "IPv6", line: "--server [::1]:50051", address: "[::1]:50051"},
		{name: "http", line: "--server http://cp.example:1", address: "cp.example:1"},
		{name: "https", line: "--server https://cp.example:1/", address: "cp.example:1", secure: true},
		{name: "http without port", line: "--server http://cp.example", address: "cp.example:80"},
		{name: "https without port", line: "--server https://cp.example", address: "cp.example:443", secure: true},
		{name: "http wins over a TLS flag", line: "--server http://cp.example:1 --tls.insecure_skip_verify", address: "cp.example:1"},
		{name: "a TLS flag means TLS", line: "--server cp.example:1 --tls.insecure_skip_verify", address: "cp.example:1", secure: true},
		{name: "also for the default", line: "--tls.insecure_skip_verify", address: "127.0.0.1:50051", secure: true},
		{name: "file means TLS", file: "endpoint: file.example:3", address: "file.example:3", secure: true},
		{name: "file's other key", file: "server: file.example:3", address: "file.example:3", secure: true},
		{name: "file's http", file: "endpoint: http://file.example:3", address: "file.example:3"},
		{name: "file's insecure", file: "{endpoint: file.example:3, tls: {insecure: true}}", address: "file.example:3"},
		{name: "a TLS flag wins over the file's insecure", file: "{endpoint: file.example:3, tls: {insecure: true}}", line: "--tls.insecure_skip_verify", address: "file.example:3", secure: true},
		{name: "the file's TLS settings count for a flag's server", file: "tls: {insecure_skip_verify: true}", line: "--server cp.example:1", address: "cp.example:1", secure: true},
		{name: "a file about other things does not", file: "auth: {type: none}", line: "--server cp.example:1", address: "cp.example:1"},
		{name: "https wins over the file's insecure", file: "tls: {insecure: true}", line: "--server https://cp.example:1", address: "cp.example:1", secure: true},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			clitest.Isolate(t)
			t.Setenv("SLIMCTL_COMMON_OPTS_SERVER", c.environment)
			if c.file != "" {
				clitest.WriteFile(t, "config.yaml", c.file)
			}
			got, err := resolveLine(t, c.line)
			if err != nil {
				t.Fatal(err)
			}
			if got.Address != c.address || (got.TLS != nil) != c.secure {
				t.Errorf("asks %s with TLS %t; want %s with TLS %t", got.Address, got.TLS != nil, c.address, c.secure)
			}
		})
	}
}

func TestMalformedEndpoints(t *testing.T) {
	for _, text := range []string{
		"host", ":50051", "host:", "host:0", "host:65536", "host:http", "ftp://host:1", "http://", "http://host:1/path",
		"http://host:0", "http://user:secret@host:1", "host:1/path", "http://host:1?q", "a b:1", "::1:50051", "http://[::1",
		"", "unix:", "unix://", "unix://n.sock", "unix:n.sock", "unix:///n.sock?q",
	} {
		if address, _, err := dial.Parse(text); err == nil {
			t.Errorf("dial.Parse(%q) = %q, want an error", text, address)
		}
	}
}

func TestEveryVariable(t *testing.T) {
	clitest.Isolate(t)
	trusted := authority.New(t)
	certificate, key := trusted.IssueFiles(t, "client")
	for name, value := range map[string]string{
		"BASIC_AUTH_CREDS":         "ann:pass:word",
		"SERVER":                   "env.example:2",
		"TIMEOUT":                  "1m30s",
		"TLS_INSECURE_SKIP_VERIFY": "true",
		"TLS_CA_FILE":              trusted.CA(),
		"TLS_CERT_FILE":            certificate,
		"TLS_KEY_FILE":             key,
	} {
		t.Setenv("SLIMCTL_COMMON_OPTS_"+name, value)
	}
	got, err := resolveLine(t, "")
	if err != nil {
		t.Fatal(err)
	}
	if got.Address != "env.example:2" || got.timeout != 90*time.Second || got.Authorization != dial.BasicAuthHeader("ann", "pass:word") {
		t.Errorf("resolved %q, %v, %q", got.Address, got.timeout, got.Authorization)
	}
	if got.TLS == nil || !got.TLS.InsecureSkipVerify || got.TLS.RootCAs == nil || len(got.TLS.Certificates) != 1 {
		t.Errorf("TLS settings are %+v", got.TLS)
	}

	t.Setenv("SLIMCTL_COMMON_OPTS_TLS_INSECURE_SKIP_VERIFY", "perhaps")
	if _, err := resolveLine(t, ""); err == nil || !strings.Contains(err.Error(), `environment SLIMCTL_COMMON_OPTS_TLS_INSECURE_SKIP_VERIFY="perhaps"`) {
		t.Errorf("error %v: want the variable and its value", err)
	}
	t.Setenv("SLIMCTL_COMMON_OPTS_TLS_INSECURE_SKIP_VERIFY", "")
	t.Setenv("SLIMCTL_COMMON_OPTS_TIMEOUT", "soon")
	if _, err := resolveLine(t, ""); err == nil || !strings.HasPrefix(err.Error(), `environment SLIMCTL_COMMON_OPTS_TIMEOUT "soon"`) {
		t.Errorf("error %v: want the variable and its value", err)
	}
}

func TestClientFilePlaces(t *testing.T) {
	home := clitest.Isolate(t)
	expect := func(line, address string) {
		t.Helper()
		got, err := resolveLine(t, line)
		if err != nil {
			t.Fatal(err)
		}
		if got.Address != address {
			t.Errorf("asks %s, want %s", got.Address, address)
		}
	}
	expect("", DefaultServer)
	clitest.WriteFile(t, "config.yaml", "endpoint: here.example:1")
	expect("", "here.example:1")
	clitest.WriteFile(t, filepath.Join(home, ".slimctl", "config.yaml"), "endpoint: home.example:1")
	expect("", "home.example:1")
	clitest.WriteFile(t, "variable.yaml", "endpoint: variable.example:1")
	t.Setenv("SLIMCTL_CONFIG", "variable.yaml")
	expect("", "variable.example:1")
	clitest.WriteFile(t, "flag.yaml", "endpoint: flag.example:1")
	expect("--config flag.yaml", "flag.example:1")
	if _, err := resolveLine(t, "--config missing.yaml"); err == nil || !strings.Contains(err.Error(), "missing.yaml") {
		t.Errorf("error %v: want the missing file's name", err)
	}
}

func TestTimeouts(t *testing.T) {
	for _, c := range []struct {
		file, line string
		want       time.Duration
	}{
		{"", "", 15 * time.Second},
		{"request_timeout: 0s", "", 15 * time.Second},
		{"request_timeout: 40s", "", 40 * time.Second},
		{"request_timeout: 40s", "--timeout 1d", 24 * time.Hour},
	} {
		clitest.Isolate(t)
		clitest.WriteFile(t, "config.yaml", c.file)
		got, err := resolveLine(t, c.line)
		if err != nil || got.timeout != c.want {
			t.Errorf("file %q, line %q: timeout %v, error %v; want %v", c.file, c.line, got.timeout, err, c.want)
		}
	}
}

// Each of several has its own scheme.
func TestSeveralSchemes(t *testing.T) {
	clitest.Isolate(t)
	got, err := resolveAll(t, "--server a:1,https://b:2,http://c,unix:///d.sock")
	if err != nil {
		t.Fatal(err)
	}
	var shown []string
	for _, each := range got {
		text := each.Address
		if each.TLS != nil {
			text += " TLS"
		}
		shown = append(shown, text)
	}
	if want := []string{"a:1", "b:2 TLS", "c:80", "unix:///d.sock"}; !slices.Equal(shown, want) {
		t.Errorf("endpoints %q, want %q", shown, want)
	}
}
