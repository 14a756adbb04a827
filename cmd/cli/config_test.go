package cli

import (
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

func TestConfigCheck(t *testing.T) {
	isolate(t)
	const (
		misspelled = "reconciler: {worker: 2}\n"
		policy     = "northbound: {endpoint: '127.0.0.1:1', tls: {insecure: true}, auth: {type: oidc, issuer_url: 'https://a.example', audience: a, policy: {cel: x}}}\n"
	)
	for _, c := range []struct {
		file, flags string
		code        int
		want        []string
	}{
		{"{}", "--strict", exit.Done, []string{"x.yaml is valid"}},
		{"", "", exit.Failed, []string{"error: x.yaml:1: the file is empty", "write {}"}},
		{misspelled, "", exit.Done, []string{"warning: x.yaml:1: reconciler.worker", "did you mean workers?", "is valid"}},
		{misspelled, "--strict -o json", exit.Failed, []string{`"valid": false`, `"line": 1,`, `"severity": "WARNING"`}},
		{policy, "", exit.Failed, []string{"error: x.yaml:1: northbound.auth.policy"}},
		{misspelled + "topolgy: {}\n" + policy, "", exit.Failed, []string{"did you mean topology?", "2 error(s) and 1 warning(s)"}},
		{"services: {slim/0: {node_id: a}}", "", exit.Done, []string{"x.yaml:1: services: this is a SLIM node's file", "no replica starts", "x.yaml was not checked"}},
		{"services: {slim/0: {node_id: a}}", "--strict", exit.Failed, []string{"a SLIM node's file"}},
		{"services: {}\nsouthbound: {endpoint: '127.0.0.1:1', tls: {insecure: true}}", "", exit.Done, []string{"services: unknown key", "x.yaml is valid"}},
		{"a: [", "", exit.Failed, []string{"not YAML"}},
		{"a: ${file:none}", "", exit.Failed, []string{"1 error(s)"}},
	} {
		clitest.WriteFile(t, "x.yaml", c.file)
		got := runLine(t, "", "config check x.yaml "+c.flags, c.code)
		clitest.WantParts(t, got.Stdout+got.Stderr, c.want...)
	}
	clitest.WantParts(t, runLine(t, "", "config check none.yaml", exit.Failed).Stdout, "no such file")
}

func TestConfigExplain(t *testing.T) {
	for key, want := range map[string]string{
		"":                              "audit.max_size\n",
		"sessions.failover_grace":       "takes its links\n  default: 1s\n",
		"cluster.raft -o name":          "cluster.raft.heartbeat_timeout\ncluster.raft.election_timeout\n",
		"southbound[1].tls.source.cert": "socket_path: PATH} (docs/security.md#spire)",
		"northbound.http2_only":         "no effect",
	} {
		clitest.WantParts(t, runLine(t, "", "config explain "+key, exit.Done).Stdout, want)
	}
	for key, want := range map[string]string{
		"sessions.failover_grase": "did you mean sessions.failover_grace?",
		"dead_after":              "did you mean cluster.autopilot.dead_after?",
		"logging.level":           "write tracing.log_level",
		"southbound.roles":        "unknown key",
	} {
		checkErrorLine(t, runLine(t, "", "config explain "+key, exit.Failed).Stderr, want)
	}
}
