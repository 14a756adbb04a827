package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/internal/network/dial"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// runConfig runs "slimctl config" with a file.
func runConfig(t *testing.T, path string, arguments ...string) (stdout string, code int) {
	t.Helper()
	var output bytes.Buffer
	root := &cobra.Command{Use: "slimctl"}
	root.PersistentFlags().String(client.ConfigFlag, "", "")
	root.AddCommand(NewConfigCommand())
	root.SetOut(&output)
	root.SetErr(&output)
	root.SetArgs(append([]string{"--config", path, "config"}, arguments...))
	code = Execute(t.Context(), root)
	return output.String(), code
}

// TestConfigSetChangesOneSetting: comments, references and other keys stay, and nobody
// else can read the file.
func TestConfigSetChangesOneSetting(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.yaml")
	const before = "# mine\nendpoint: ${env:WHERE}\nother: [1]\ntls:\n    ca_file: old.pem\n"
	if err := os.WriteFile(path, []byte(before), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		"basic-auth-creds ann:p:w", "timeout 1m", "tls-ca-file ca.pem", "tls-cert c.pem k.pem", "tls-insecure-skip-verify true",
	} {
		if output, code := runConfig(t, path, append([]string{"set"}, strings.Fields(line)...)...); code != exit.Done {
			t.Errorf("%s: %s", line, output)
		}
	}
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"# mine\n", "endpoint: ${env:WHERE}\n", "other: [1]\n", "connect_timeout: 1m\nrequest_timeout: 1m\n",
		"password: p:w", "username: ann", "path: ca.pem", "cert: c.pem", "key: k.pem", "insecure_skip_verify: true",
	} {
		if !strings.Contains(string(got), want) {
			t.Errorf("%q is missing in\n%s", want, got)
		}
	}
	if strings.Contains(string(got), "old.pem") {
		t.Errorf("the older form of a setting is left:\n%s", got)
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
	t.Setenv("WHERE", "cp.example:1")
	file, err := dial.ReadClientFile(t.Context(), path)
	if err != nil || file.Endpoint != "cp.example:1" || file.Auth.Password != "p:w" || file.TLS.CASource.Path != "ca.pem" ||
		file.TLS.Source.Key != "k.pem" || !file.TLS.InsecureSkipVerify {
		t.Errorf("read back %+v, %v", file, err)
	}
}

func TestConfigSetMakesTheFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new", "config.yaml")
	if output, code := runConfig(t, path, "set", "server", "cp.example:50051"); code != exit.Done {
		t.Fatal(output)
	}
	if output, code := runConfig(t, path, "list"); code != exit.Done || output != "endpoint: cp.example:50051\n" {
		t.Errorf("%d: %s", code, output)
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
}

func TestConfigSetRefusals(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.yaml")
	for _, line := range []string{
		"basic-auth-creds ann", "timeout soon", "tls-insecure-skip-verify maybe", "tls-cert c.pem", "server", "server a b",
	} {
		if output, code := runConfig(t, path, append([]string{"set"}, strings.Fields(line)...)...); code != exit.Usage {
			t.Errorf("%s: exit code %d, %s", line, code, output)
		}
	}
	if _, err := os.Stat(path); err == nil {
		t.Error("a refused change made a file")
	}
	if output, code := runConfig(t, path, "list"); code != exit.Failed {
		t.Errorf("a named file that is not there: %d, %s", code, output)
	}
	if err := os.WriteFile(path, []byte("[]"), 0o600); err != nil {
		t.Fatal(err)
	}
	if output, code := runConfig(t, path, "set", "server", "a:1"); code != exit.Failed || !strings.Contains(output, "expected a map") {
		t.Errorf("%d, %s", code, output)
	}
}

// TestConfigListShowsNoSecret of all kinds that a file may have.
func TestConfigListShowsNoSecret(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.yaml")
	const file = `# SECRET in a comment
headers: {authorization: SECRET}
proxy: {username: bob, password: SECRET, headers: {x-api-key: SECRET}}
auth: {type: oidc, client_secret: SECRET, refresh_token: SECRET, refresh_token_file: /rt} # SECRET
tls: {source: {type: pem, cert: CERT, key: SECRET}, ca_source: {type: pem, data: CA}}
jwt: {key: {type: encoding, algorithm: ES256, key: {data: SECRET}}}
list: [{password: &p SECRET}]
again: *p
empty: {password: "", client_secret: null, key: /k.pem}
`
	if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	output, code := runConfig(t, path, "list")
	if code != exit.Done || strings.Contains(output, "SECRET") {
		t.Errorf("%d:\n%s", code, output)
	}
	if n := strings.Count(output, redacted); n != 9 {
		t.Errorf("%d secrets are hidden in\n%s", n, output)
	}
	for _, want := range []string{"bob", "/rt", "CERT", "CA", "ES256", "/k.pem", `password: ""`, "client_secret: null"} {
		if !strings.Contains(output, want) {
			t.Errorf("%s is missing in\n%s", want, output)
		}
	}
}

func TestConfigSetLeavesWhatAliasesAndMergesSupply(t *testing.T) {
	const source = "{source: {type: file, cert: me.pem, key: me.key}}"
	for _, tls := range []string{
		"base: &t " + source + "\ntls: *t\n",
		"base: &d {tls: " + source + "}\n<<: *d\n",
		"tls: &t " + source + "\nmine: *t\n",
		"tls: " + source + "\nnothing: &n {}\nheaders: # none\n  <<: *n\n",
	} {
		path := filepath.Join(t.TempDir(), "config.yaml")
		clitest.WriteFile(t, path, tls+"endpoint: &e old:1\nserver_name: *e\n")
		for _, line := range []string{"set tls-ca-file ca.pem", "set server new:1"} {
			if output, code := runConfig(t, path, strings.Fields(line)...); code != exit.Done {
				t.Errorf("%s: %s", line, output)
			}
		}
		file, err := dial.ReadClientFile(t.Context(), path)
		if err != nil || file.Endpoint != "new:1" || file.ServerName != "old:1" {
			t.Errorf("%q: read back %+v, %v", tls, file, err)
		}
		text, _ := os.ReadFile(path)
		if file.TLS.Source.Key != "me.key" || strings.Count(string(text), "ca.pem") != 1 {
			t.Errorf("%q has become\n%s", tls, text)
		}
	}
}

func TestConfigListHidesASecretAtItsAnchorAndInComments(t *testing.T) {
	for _, file := range []string{
		"headers:\n  # authorization: SECRET\n  x-team: a\nuser: ann",
		"proxy:\n  url: http://proxy # was http://bob:SECRET@proxy\n  username: ann",
		"mine: &p SECRET\nauth: {username: ann, password: *p}",
		"mine: &h {authorization: SECRET}\nheaders: *h\nuser: ann",
		"mine: &h {authorization: SECRET}\nheaders: {<<: *h}\nuser: ann",
		"headers: {x: &p pem}\ntls: {source: {type: *p, cert: ann, key: SECRET}}",
		"mine: &s [SECRET]\nheaders: {a: *s}\nuser: ann",
		"mine: &s {type: pem}\ntls: {source: {<<: *s, cert: ann, key: SECRET}}",
		"mine: &u 'http://bob:SECRET@proxy'\nproxy: {url: *u, username: ann}",
	} {
		path := filepath.Join(t.TempDir(), "config.yaml")
		clitest.WriteFile(t, path, file)
		output, code := runConfig(t, path, "list")
		if code != exit.Done || strings.Contains(output, "SECRET") || !strings.Contains(output, "ann") {
			t.Errorf("%d:\n%s", code, output)
		}
	}
}

func TestConfigRefusesKeysThatItCannotChange(t *testing.T) {
	for file, want := range map[string]string{
		"endpoint: a:1\nendpoint: b:1\n":           `line 2: the key "endpoint" stands twice`,
		"mine: &k password\nauth: {*k : SECRET}\n": "line 2: a key that is no word",
	} {
		path := filepath.Join(t.TempDir(), "config.yaml")
		clitest.WriteFile(t, path, file)
		for _, line := range []string{"set server c:1", "list"} {
			if output, code := runConfig(t, path, strings.Fields(line)...); code != exit.Failed || !strings.Contains(output, want) {
				t.Errorf("%s: %d, %s", line, code, output)
			}
		}
	}
}
