//go:build e2e

package e2e_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

func follow(t *testing.T, server, line string) *process.Process {
	t.Helper()
	return process.Start(t, process.Spec{Name: line, Path: binaries.Path("slim-cp"), Args: append(strings.Fields(line), "--server", server)})
}

func waitLine(t *testing.T, p *process.Process, words ...string) {
	t.Helper()
	p.WaitFor(t, fmt.Sprint(words), clusterTime, func(line process.Line) bool { return containsAll(line.Text, words) })
}

func TestWatchesOutliveTheirReplica(t *testing.T) {
	replicas := process.FormCluster(t, binaries, 3, mesh)
	replicas[2].WaitStdout(t, process.StartedLine, clusterTime)
	f := startFleet(t, replicas[2], 2, 2, 1)
	servers := replicas[0].Northbound + "," + replicas[1].Northbound
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	succeed(t, "slim-cp", "context", "add", "first", "--server", servers)
	nodes := process.Start(t, process.Spec{Name: "nodes", Path: binaries.Path("slim-cp"), Args: []string{"node", "list", "--watch"}})
	routes := follow(t, servers, "route list -w -o json")
	events := follow(t, servers, "monitor --no-logs --filter org/ns")
	waitLine(t, nodes, "group-2/node-2")
	succeed(t, "slim-cp", "context", "add", "other", "--server", "127.0.0.1:1")
	succeed(t, "slim-cp", "context", "use", "other")
	probes := 0
	eventually(t, "the monitor has started", func() bool {
		probes++
		f.control(t, "announce", "group-1/node-1", fmt.Sprint("org/ns/probe-", probes))
		return strings.Contains(events.Text(process.Stdout), "probe")
	})

	events.Signal(t, syscall.SIGSTOP)
	replicas[0].Kill(t)
	f.control(t, "announce", "group-1/node-1", "org/ns/meanwhile")
	waitLine(t, routes, "org/ns/meanwhile")
	f.control(t, "kill", "group-2/node-2")
	waitLine(t, nodes, "- group-2/node-2", " CONNECTED")
	waitLine(t, nodes, "+ group-2/node-2", "DEPARTED")
	events.Signal(t, syscall.SIGCONT)
	waitLine(t, events, "[EVENT] name org/ns/meanwhile", "ANNOUNCED by group-1/node-1")
	waitLine(t, events, "continuing on "+replicas[1].Northbound)

	// Without a quorum the fleet is not quiet: it is unknown.
	warnings := events.Text(process.Stderr)
	replicas[2].Kill(t)
	eventually(t, "a warning", func() bool { return events.Text(process.Stderr) != warnings })
	for p, unwanted := range map[*process.Process]string{nodes: "+ group-1", routes: "\n+ ", events: "[EVENT] node"} {
		if code := p.Terminate(t, commandTime); code != 0 || strings.Contains(p.Text(process.Stdout), unwanted) {
			t.Errorf("exit code %d, or %q in\n%s", code, unwanted, p.Text(process.Stdout))
		}
	}
	fails(t, replicas[0], 1, []string{"refused"}, "node", "list", "--watch")
}

func TestDebuggingAnotherMember(t *testing.T) {
	secret := strings.Repeat("sesame", 6)
	replicas := process.FormCluster(t, binaries, 3,
		"tracing: {format: json, log_level: info}\ntopology: {registration_auth: {type: shared_secret, secrets: {a: "+secret+"}}}")
	asked, other := replicas[0], replicas[1]
	other.WaitStdout(t, process.StartedLine, clusterTime)
	level := func(r *process.Replica) string { return strings.TrimSpace(r.MustOperate(t, "log-level", "-o", "name")) }
	asked.MustOperate(t, "log-level", "error", "--replica", "cp-2")
	if level(asked) != "info" || level(other) != "error" {
		t.Errorf("levels %s and %s", level(asked), level(other))
	}
	fails(t, asked, 1, []string{"no such replica"}, "log-level", "--replica", "cp-9")
	fails(t, asked, 2, []string{"loud", "accepted"}, "log-level", "loud")

	lines := follow(t, asked.Northbound, "monitor --no-events --replica cp-2 --filter unwritten")
	eventually(t, "a line of cp-2", func() bool {
		other.MustOperate(t, "segment", "add", "other")
		other.MustOperate(t, "segment", "add", "unwritten")
		return lines.Text(process.Stdout) != ""
	})
	if text := lines.Text(process.Stdout); strings.Contains(text, "other") || strings.Contains(other.Text(process.Stderr), "unwritten") {
		t.Errorf("the filter or the level is ignored:\n%s", text)
	}
	other.Signal(t, syscall.SIGHUP)
	eventually(t, "the level of the file", func() bool { return level(other) == "info" })

	replicas[2].Kill(t)
	file := filepath.Join(t.TempDir(), "bundle.tar.gz")
	if code, _, stderr := asked.Operate(t, "debug", "bundle", file); code != 0 || !strings.Contains(stderr, "Warning: cp-3") {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	fails(t, asked, 1, []string{"exists"}, "debug", "bundle", file)
	if info, err := os.Stat(file); err != nil || info.Mode() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
	for pattern, want := range map[string]string{
		"cluster-status.json": `"LEADER"`, "status.json": `"converged"`, "problems.txt": "cp-3", "cp-1-*/config.yaml": asked.Northbound,
		"cp-2-*/config.yaml": other.Northbound, "cp-2-*/log.txt": "set log level", "cp-2-*/metrics.txt": "go_goroutines",
		"cp-2-*/goroutines.txt": "hashicorp/raft", "cp-2-*/checks.txt": "member: ok",
		"cp-2-*/leaked-goroutines.txt": "goroutineleak profile: total 0\n",
	} {
		content, err := exec.Command("tar", "-xOzf", file, "--wildcards", "*/"+pattern).Output()
		if err != nil || !strings.Contains(string(content), want) || strings.Contains(string(content), secret) {
			t.Errorf("%s: %v; want %q and no secret in\n%.2000s", pattern, err, want, content)
		}
	}
	for line := range strings.Lines(asked.Text(process.Stderr) + other.Text(process.Stderr)) {
		if !json.Valid([]byte(line)) || strings.Contains(line, `"@warn"`) {
			t.Errorf("not JSON: %s", line)
		}
	}
}
