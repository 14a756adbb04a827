package operator

import (
	"strings"
	"testing"
)

func TestTokenCommand(t *testing.T) {
	isolate(t)
	s := &stub{}
	address := serve(t, s)
	for line, want := range map[string]string{
		"echo a.b.c": "Bearer a.b.c",
		`echo '{"kind": "ExecCredential", "status": {"token": "d.e.f"}}'`: "Bearer d.e.f",
		"echo a.b.c; exit 3":     "--token-command: exit status 3",
		"echo 'please log in'":   "must print a token alone",
		"echo '{}'":              "must print a token alone",
		"yes":                    "--token-command:",
		"exec tail -f /dev/null": "deadline exceeded",
	} {
		got := run(t, Options{Dialect: SlimCP}, "node", "list", "--server", address, "--timeout", "2s", "--token-command", line)
		if got.code == ExitDone && s.lastAuthorization() != want || got.code != ExitDone && !strings.Contains(got.stderr, want) {
			t.Errorf("%s: want %q, got %q and %s", line, want, s.lastAuthorization(), got.stderr)
		}
	}
	run(t, Options{Dialect: SlimCP}, "context", "add", "sso", "--server", address, "--token-command", "echo of.the.context")
	if run(t, Options{Dialect: SlimCP}, "node", "list"); s.lastAuthorization() != "Bearer of.the.context" {
		t.Errorf("a context gives %q", s.lastAuthorization())
	}
}
