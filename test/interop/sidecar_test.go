//go:build interop

package interop_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

const siteSecret = "a secret of 32 characters or more"

// withSidecar starts a sidecar that reaches the replicas and has the site's secret, and returns the
// node that belongs to it.
func (c *cluster) withSidecar(t *testing.T, group string, release int) nodeSpec {
	t.Helper()
	spec, _ := c.startSidecar(t, group, release)
	return spec
}

// startSidecar is withSidecar for a test that reads the sidecar's log.
func (c *cluster) startSidecar(t *testing.T, group string, release int) (nodeSpec, *process.Process) {
	t.Helper()
	return c.startSidecarWith(t, group, release, "")
}

// startSidecarWith adds to the sidecar's file, and to its environment.
func (c *cluster) startSidecarWith(t *testing.T, group string, release int, settings string, env ...string) (nodeSpec, *process.Process) {
	t.Helper()
	spec := c.spec(t, group, "node", c.replicas...)
	var addresses []string
	for _, r := range c.replicas {
		addresses = append(addresses, r.Southbound)
	}
	spec.release, spec.controlPlane, spec.sidecarDir = release, process.Loopback(process.FreePort(t)), t.TempDir()
	file := filepath.Join(t.TempDir(), "sidecar.yaml")
	text := fmt.Sprintf("controller: {endpoint: %q, tls: {ca_source: {type: file, path: %q}}}\nauth: {type: shared_secret, secret: %q}\n",
		strings.Join(addresses, ","), spec.ca, siteSecret)
	if err := os.WriteFile(file, []byte(text+settings), 0o600); err != nil {
		t.Fatal(err)
	}
	sidecar := process.Start(t, process.Spec{
		Name: "sidecar of " + group, Path: binaries.Path("slim-cp"), Args: []string{"sidecar", "-c", file, "--dir", spec.sidecarDir, "--listen", spec.controlPlane},
		Env: env,
	})
	sidecar.WaitFor(t, "its start", nodeStart, func(line process.Line) bool { return strings.Contains(line.Text, "waiting for the node") })
	return spec, sidecar
}

func secretsOf(groups ...string) string {
	return fmt.Sprintf("\n  registration_auth: {type: shared_secret, secrets: {%s: %q}}", strings.Join(groups, fmt.Sprintf(": %q, ", siteSecret)), siteSecret)
}

// Nodes of both releases talk without a pause while all replicas are down, and register again.
func TestSidecarsOutliveAllReplicas(t *testing.T) {
	t.Parallel()
	c := formCluster(t, mesh+secretsOf("a", "b"))
	l := c.ask(t, c.replicas[0])
	nodes := l.start(t, c.withSidecar(t, "a", 2), c.withSidecar(t, "b", 3))
	l.WaitLink(t, "a", "b")
	one, other := startApp(t, nodes[0], alice, "--quiet"), startApp(t, nodes[1], bob, "--quiet")
	l.wantRouted(t, nodes[0], nodes[1], bob)
	l.wantRouted(t, nodes[1], nodes[0], alice)
	before, talk := l.linkEnds(t), startExchange(t, one, other)
	talk.waitTicks(t, 5)

	for _, r := range c.replicas {
		r.Kill(t)
	}
	startApp(t, nodes[0], carol)
	talk.waitTicks(t, 30)
	for _, r := range c.replicas {
		r.Launch(t)
	}
	for _, r := range c.replicas {
		r.WaitRunning(t)
	}
	c.waitLeader(t)
	l = c.ask(t, c.replicas[0])
	l.wantRouted(t, nodes[1], nodes[0], carol)
	if err := talk.stop(t).undisturbed(); err != nil {
		t.Error(err)
	}
	if after := l.linkEnds(t); fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("the links were %v, and are %v", before, after)
	}
}

func TestPing(t *testing.T) {
	t.Parallel()
	const segments = `segments: [{name: shop, links: [{group: b, neighbors: [a, c, old, bare, locked]}]}, {name: other, links: [{group: b, neighbors: [apart]}]}]`
	c := formCluster(t, segments+secretsOf("a", "b", "c", "old", "bare", "locked", "apart"), `names: {rules: [{match: "acme/pay/*", announce: [b]}]}`)
	_, followers := c.leader(t)
	l := c.ask(t, followers[0])
	bare, locked := c.spec(t, "bare", "node", c.replicas[0]), c.withSidecar(t, "locked", 3)
	bare.secret, locked.login, locked.internal = siteSecret, true, true
	nodes := l.start(t, c.withSidecar(t, "a", 3), c.withSidecar(t, "b", 3), c.withSidecar(t, "c", 3), c.withSidecar(t, "old", 2),
		c.withSidecar(t, "apart", 3), bare, locked)
	startApp(t, nodes[1], bob)
	l.MustOperate(t, "status", "--wait", "--timeout", "1m")
	l.wantRouted(t, nodes[0], nodes[1], bob)
	before := l.linkEnds(t)

	for _, want := range []struct {
		args string
		code int
		text string
	}{
		{"a c", 0, "Ping from a/node to c/node: 10 of 10 answered\n  round trips: min "},
		{"c/node b/node --count 3 --name acme/shop/probe", 0, "3 of 3 answered"},
		{"a b -o json", 0, `"a/slim-cp/ping/`},
		{"a apart --count 1", 4, "group a is isolated from group apart"},
		{"a b --count 1 --name acme/pay/probe", 4, "rule acme/pay/*"},
		{"a b --count 1 --name acme/pay/probe", 4, "b/node → a/node does not work [NAME_REFUSED]"},
		{"a b --name " + bob, 1, "an application has that name"},
		{"a bare", 1, "node bare/node has no sidecar"},
		{"a old", 0, "10 of 10 answered"},
		{"locked a", 1, "it asks for authentication"},
		{"a a", 1, "must be different nodes"},
		{"a bb", 1, `did you mean`},
		{"a b --count 101", 1, "at most 100"},
	} {
		code, stdout, stderr := l.Operate(t, append([]string{"ping"}, strings.Fields(want.args)...)...)
		if code != want.code || !strings.Contains(process.Unwrapped(stdout+stderr), want.text) {
			t.Errorf("ping %s: want exit code %d and %q, got %d:\n%s%s", want.args, want.code, want.text, code, stdout, stderr)
		}
	}
	for tick, end := time.Tick(100*time.Millisecond), time.Now().Add(10*time.Second); ; <-tick {
		names := l.MustOperate(t, "name", "list")
		if !strings.Contains(names, "ping") && !strings.Contains(names, "probe") {
			break
		} else if time.Now().After(end) {
			t.Fatalf("the pings have left names:\n%s", names)
		}
	}
	l.MustOperate(t, "status", "--wait")
	if after := l.linkEnds(t); fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("the links were %v, and are %v", before, after)
	}
}
