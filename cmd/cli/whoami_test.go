package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/internal/text/shell"
)

func TestTokenCommand(t *testing.T) {
	isolate(t)
	s := &stub{}
	address := serve(t, s)
	for line, want := range map[string]string{
		"echo a.b.c": "Bearer a.b.c",
		`echo '{"kind": "ExecCredential", "status": {"token": "d.e.f"}}'`: "Bearer d.e.f",
		// The program leaves a child behind, as one does that starts a browser or an agent.
		"echo g.h.i; (while echo; do sleep 0.1; done) 2> /dev/null &": "Bearer g.h.i",
		"echo a.b.c; exit 3":     "--token-command: exit status 3",
		"echo 'please log in'":   "must print a token alone",
		"echo '{}'":              "must print a token alone",
		"yes":                    "--token-command:",
		"exec tail -f /dev/null": "deadline exceeded",
	} {
		got := run(t, Options{Dialect: SlimCP}, "node", "list", "--server", address, "--timeout", "3s", "--token-command", line)
		if got.Code == exit.Done && s.lastAuthorization() != want || got.Code != exit.Done && !strings.Contains(got.Stderr, want) {
			t.Errorf("%s: want %q, got %q and %s", line, want, s.lastAuthorization(), got.Stderr)
		}
	}
	run(t, Options{Dialect: SlimCP}, "context", "add", "sso", "--server", address, "--token-command", "echo of.the.context")
	if run(t, Options{Dialect: SlimCP}, "node", "list"); s.lastAuthorization() != "Bearer of.the.context" {
		t.Errorf("a context gives %q", s.lastAuthorization())
	}
}

func TestDevClusterAsksNobodyToLogIn(t *testing.T) {
	isolate(t)
	ran := filepath.Join(t.TempDir(), "ran")
	run(t, Options{Dialect: SlimCP}, "context", "add", "sso", "--server", "127.0.0.1:1",
		"--token-command", shell.Command("echo a.b.c | tee %s", ran))
	port := client.DevPort(t.Context())
	if _, err := os.Stat(ran); err == nil || port != 0 {
		t.Errorf("the program has run, or the port is %d", port)
	}
}

// The exit codes 3 and 4 say something about the cluster, which nobody has asked.
func TestFailedLoginIsAnOrdinaryFailure(t *testing.T) {
	isolate(t)
	address := serve(t, &stub{})
	for _, line := range []string{"exit 2", "exit 3", "exit 4", "no-such-login-program 2> /dev/null", "kill $$"} {
		if got := run(t, Options{}, "link", "add", "a", "b", "--server", address, "--token-command", line); got.Code != exit.Failed {
			t.Errorf("%s: exit code %d", line, got.Code)
		}
	}
}

func TestContextListShowsHowEachContextLogsIn(t *testing.T) {
	isolate(t)
	run(t, Options{}, "context", "add", "sso", "--server", "127.0.0.1:1", "--token-command", "login-${USER}", "--tls.server_name", "cp.test")
	for _, format := range []string{"wide", "json"} {
		got := run(t, Options{}, "context", "list", "-o", format)
		if !strings.Contains(got.Stdout, "login-${USER}") || !strings.Contains(got.Stdout, "cp.test") {
			t.Errorf("-o %s: %+v", format, got)
		}
	}
}
