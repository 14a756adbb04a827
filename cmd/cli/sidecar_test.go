package cli

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

func TestConfigCheckKnowsASidecarsFile(t *testing.T) {
	isolate(t)
	const good = "dir: d\ncontroller: {endpoint: ['https://127.0.0.1:1', '[::1]:2']}\n"
	const secret = "auth: {type: shared_secret, secret: 'the secret of a site, 32 bytes or more'}\n"
	for _, c := range []struct {
		file, want string
		code       int
	}{
		{good, "is valid as a sidecar's file", exit.Done},
		{"controller: {endpoint: '127.0.0.1:1'}", "give --dir", exit.Done},
		{"dir: d", "give --server", exit.Done},
		{good + "log_levl: info", "s.yaml:3: log_levl: unknown key; did you mean log_level?", exit.Failed},
		{good + "listen: 0.0.0.0:1", "a loopback address", exit.Failed},
		{good + "admin: 46361", "admin: ", exit.Failed},
		{"dir: d\ncontroller: {endpoint: '::1:2'}", "brackets", exit.Failed},
		{good + secret + "links: {mtls: true}", "is valid", exit.Done},
		{good + "links: {mtls: true}", "links: mtls needs auth", exit.Failed},
		{good + secret + "links: {mtls: true, ca_file: s.yaml}", "links: ca_file: ", exit.Failed},
	} {
		clitest.WriteFile(t, "s.yaml", c.file)
		if got := run(t, Options{}, "config", "check", "s.yaml"); got.Code != c.code || !strings.Contains(got.Stdout, c.want) {
			t.Errorf("%s\nwant %q, got %+v", c.file, c.want, got)
		}
	}
	if got := runWith(t, good, Options{}, "config", "check", "-", "--strict"); got.Code != exit.Done {
		t.Errorf("from standard input: %+v", got)
	}
}
