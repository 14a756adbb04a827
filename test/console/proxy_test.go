//go:build console

package console_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// generateOnOneMachine makes a cluster whose replicas have an address of loopback each, and the usual ports.
// Simulated nodes have no secret, so the replicas ask for none.
const generateOnOneMachine = `
"$CP" config generate 127.0.0.11 127.0.0.12 127.0.0.13 --dir cluster
for n in 11 12 13; do
  mv cluster/replicas/*$n replica-$n
  sed -i -e "s|0\.0\.0\.0:|127.0.0.$n:|" -e "s|/etc/slim-cp|$HOME/replica-$n|g" -e "s|/var/lib/slim-cp|$HOME/data-$n|" -e "s|/run/slim-cp|$HOME/run-$n|" \
    -e 's|registration_auth: .*|links: [{group: "*", neighbors: ["*"]}]|' replica-$n/slim-cp.yaml
done`

const asOperator = `env SLIM_CP_CONTEXTS_FILE=cluster/operators/admin/contexts.yaml `

// The command has no flag, and starts the browser itself. That browser has no certificate and trusts no CA of the cluster.
func TestConsoleOfAGeneratedCluster(t *testing.T) {
	binaries := build(t)
	desk := process.NewDesk(t, binaries.Path("slim-cp"))
	desk.Run(t, generateOnOneMachine)
	var replicas []*process.Process
	for _, n := range []string{"11", "12", "13"} {
		replicas = append(replicas, desk.Start(t, `"$CP" serve -c replica-`+n+"/slim-cp.yaml"))
	}
	for _, r := range replicas {
		r.WaitStdout(t, process.StartedLine, time.Minute)
	}
	desk.Start(t, fmt.Sprintf("%q fleet --groups 4 --nodes-per-group 2 --server 127.0.0.12:50052 --tls-ca cluster/ca.pem", binaries.Path("slim-node")))
	desk.Run(t, asOperator+`"$CP" cluster status --wait --timeout 1m`)

	writeBrowser(t, desk, "proxied")
	proxy := desk.Start(t, asOperator+`BROWSER="$HOME/browser" "$CP" console`)
	browser := desk.Start(t, "tail -F browser.log")
	browser.WaitFor(t, "the map", browserTime, func(line process.Line) bool {
		return strings.HasPrefix(line.Text, "step 1") || strings.HasPrefix(line.Text, "exit code")
	})
	address := strings.TrimSpace(proxy.WaitStdout(t, "http://127.0.0.1:", time.Second).Text)
	secret := filepath.Base(address)
	if found := desk.Run(t, `for p in /proc/[0-9]*; do [ "$(readlink $p/ns/net)" != "$(readlink /proc/self/ns/net)" ] || cat $p/cmdline || true; done`); strings.Contains(found, secret) || !strings.Contains(found, "browser.mjs") {
		t.Errorf("the list of processes must have the browser, and not the secret: %q", found)
	}
	for i, step := range []func(){
		func() { replicas[0].Signal(t, syscall.SIGSTOP) }, func() { replicas[2].Kill(t) }, func() { replicas[0].Signal(t, syscall.SIGCONT) },
		func() { replicas[0].Kill(t); replicas[1].Kill(t) },
	} {
		begun := time.Now()
		step()
		browser.WaitFor(t, "the next step", browserTime, func(line process.Line) bool {
			return strings.HasPrefix(line.Text, fmt.Sprint("step ", i+2)) || strings.HasPrefix(line.Text, "exit code")
		})
		t.Logf("the page has followed step %d after %v", i+1, time.Since(begun).Round(100*time.Millisecond))
	}
	proxy.Signal(t, syscall.SIGINT)
	if last := browser.WaitStdout(t, "exit code", browserTime); last.Text != "exit code 0" {
		t.Fatalf("the browser has ended with %s", last.Text)
	}
	if code := proxy.Wait(t, time.Minute); code != 0 {
		t.Errorf("after Ctrl-C the exit code is %d", code)
	}
	if left := desk.Run(t, `find "$TMPDIR" -name 'slim-cp-console-*'`); left != "" {
		t.Errorf("Ctrl-C has left %s", left)
	}
}

// writeBrowser writes the program "browser", which plays a scenario and writes to browser.log.
func writeBrowser(t *testing.T, desk *process.Desk, scenario string) {
	t.Helper()
	node, err := exec.LookPath("node")
	if err != nil {
		t.Fatal(err)
	}
	scenarios, err := filepath.Abs("browser.mjs")
	if err != nil {
		t.Fatal(err)
	}
	script := fmt.Sprintf("#!/bin/sh\nexec > browser.log 2>&1\ntimeout %.0f %q %q %q \"$1\" %s %q\necho exit code $?\n",
		browserTime.Seconds(), node, scenarios, findChromium(t), scenario, *pictures)
	if err := os.WriteFile(filepath.Join(desk.Home, "browser"), []byte(script), 0o700); err != nil { //nolint:gosec // It is a program.
		t.Fatal(err)
	}
}
