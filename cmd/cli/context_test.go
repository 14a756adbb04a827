package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/network/dial"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

func TestContextsChooseServerAndCredentials(t *testing.T) {
	isolate(t)
	prod, test, other := &stub{}, &stub{}, &stub{}
	addresses := strings.NewReplacer("PROD", serve(t, prod), "TEST", serve(t, test), "OTHER", serve(t, other))
	do := func(line string) clitest.Outcome {
		return runLine(t, addresses.Replace("OTHER"), addresses.Replace(line), exit.Done)
	}
	asks := func(flags string, want *stub, authorization string) {
		t.Helper()
		before := want.calls()
		if do("node list " + flags); want.calls() != before+1 || want.lastAuthorization() != authorization {
			t.Errorf("%q: %d calls with %q, want one with %q", flags, want.calls()-before, want.lastAuthorization(), authorization)
		}
	}
	alice := dial.BasicAuthHeader("alice", "s3cret")
	clitest.WriteFile(t, "token", "t0ken")
	do("context add prod --server 127.0.0.1:1,PROD --token-file token")
	do("context add test --server TEST -b alice:s3cret")
	t.Chdir(t.TempDir()) // the token is still found

	asks("", prod, "Bearer t0ken")
	asks("--server PROD", prod, "Bearer t0ken")
	asks("-b alice:s3cret", prod, alice)
	asks("--server OTHER", other, "")
	asks("--server OTHER,PROD", other, "")
	asks("--server OTHER --context prod", other, "Bearer t0ken")
	asks("--context test", test, alice)

	t.Setenv("SLIM_CP_SERVER", addresses.Replace("OTHER"))
	clitest.WantParts(t, do("context use test").Stderr, "Warning: SLIM_CP_SERVER is set")
	asks("", other, "")
	asks("--context prod", prod, "Bearer t0ken")
	t.Setenv("SLIM_CP_SERVER", "")
	asks("", test, alice)

	for _, format := range output.Formats() {
		if list := do("context list -o " + format).Stdout; strings.Contains(list, "s3cret") || !strings.Contains(list, "prod") {
			t.Errorf("-o %s:\n%s", format, list)
		}
	}
	clitest.WantParts(t, do("context list").Stdout, "test  *")
	do("context remove test")
	asks("", other, "")
	t.Setenv("SLIM_CP_CONTEXT", "prod")
	asks("", prod, "Bearer t0ken")
}

// A context with TLS never falls back to plaintext.
func TestContextsKeepTLS(t *testing.T) {
	isolate(t)
	address := serve(t, &stub{})
	certificate, key := authority.New(t).IssueFiles(t, "alice")
	for _, tls := range []string{"--tls.insecure_skip_verify", "--tls.ca_file " + certificate, "--tls.cert_file " + certificate + " --tls.key_file " + key} {
		runLine(t, "", "context add prod --server "+address+" "+tls, exit.Done)
		for _, line := range []string{"node list", "node list --tls.insecure_skip_verify=false"} {
			clitest.WantParts(t, runLine(t, "", line, exit.Failed).Stderr, "handshake")
		}
	}
}

func TestContextsFile(t *testing.T) {
	path := filepath.Join(isolate(t), "new", "contexts.yaml")
	t.Setenv(client.ContextsVariable, path)
	runLine(t, "", "context add a --server a:1", exit.Done)
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("others can read the file: %v, %v", info, err)
	}
	for _, arguments := range []string{"b", "b --server b", "b/c --server b:1", "b --server b:1 -b x", "b --server b:1 --tls.key_file k"} {
		runLine(t, "", "context add "+arguments, exit.Usage)
	}
	for _, line := range []string{"context use b", "context remove b", "node list --context b"} {
		checkErrorLine(t, runLine(t, "", line, exit.Failed).Stderr, `context "b" is not known`)
	}
	clitest.WriteFile(t, path, "current_context: a\ncontexts: {a: {server: 'a:1', tsl: {}}}")
	for _, line := range []string{"node list", "context add b --server b:1"} {
		checkErrorLine(t, runLine(t, "", line, exit.Failed).Stderr, path, "tsl")
	}
	runLine(t, "", "node list --server "+serve(t, &stub{}), exit.Done)
}

func TestChangedContextsKeepTheirComments(t *testing.T) {
	path := filepath.Join(isolate(t), "contexts.yaml")
	t.Setenv(client.ContextsVariable, path)
	clitest.WriteFile(t, path, `# My clusters.
current_context: gone
contexts: # by name
  a: &a {server: 'a:1'} # production
  # Ask Ann first.
  b:
    server: b:1 # one replica
  c: *a # the same
  gone: # of last year
    server: c:1
`)
	const contexts = `contexts: # by name
  a: # production
    server: a:1
  # Ask Ann first.
  b:
    server: b:1 # one replica
  c: # the same
    server: a:1
`
	for _, step := range []struct{ line, want string }{
		{"context remove gone", "# My clusters.\n" + contexts},
		{"context use b", "# My clusters.\ncurrent_context: b\n" + contexts},
	} {
		runLine(t, "", step.line, exit.Done)
		if got, err := os.ReadFile(path); err != nil || string(got) != step.want {
			t.Errorf("%s: %v:\n%s", step.line, err, got)
		}
	}
}

func TestPathsInAContextBeginAtItsFile(t *testing.T) {
	folder, s := isolate(t), &stub{}
	path := filepath.Join(folder, "contexts.yaml")
	t.Setenv(client.ContextsVariable, path)
	clitest.WriteFile(t, path, "contexts: {a: {server: '"+serve(t, s)+"', token_file: token}}")
	clitest.WriteFile(t, filepath.Join(folder, "token"), "t0ken")
	if runLine(t, "", "node list --context a", exit.Done); s.calls() != 1 || s.lastAuthorization() != "Bearer t0ken" {
		t.Error("the token was not sent")
	}
}

func TestContextCommandsSayWhetherTheyHaveChangedAnything(t *testing.T) {
	isolate(t)
	for _, step := range [][2]string{
		{"add a --server a:1", "true"}, {"add a --server a:1", "false"}, {"add a --server a:2", "true"}, {"use a", "false"},
		{"add b --server b:1", "true"}, {"use b", "true"}, {"remove a", "true"},
	} {
		clitest.WantParts(t, run(t, Options{}, strings.Fields("context "+step[0]+" -o json")...).Stdout, `"changed": `+step[1])
	}
}
