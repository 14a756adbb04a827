//go:build deploy

package deploy_test

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// testHubStepsAside stops the hub that carries two sites' messages, as a reboot does. That hub runs
// under the packaged units, and the other groups run beside it on ports of their own.
func testHubStepsAside(t *testing.T, deb string) {
	shell := startSiteMachine(t, deb)
	await := func(text, script string) {
		t.Helper()
		waitOutput(t, text, "docker", "exec", "machine", "sh", "-c", script)
	}
	join := func(group, flags string) {
		t.Helper()
		shell(fmt.Sprintf("slim-cp group invite %s --address 127.0.0.1:20052 --ca-file /files/ca.pem | slim-cp group join - %s", group, flags))
	}
	join("hub-a", "--dir /etc/slim --external-endpoint hub-a.example.org:46359")
	shell("systemctl enable --now slim-cp-sidecar slim-cp-node")
	for i, group := range []string{"hub-b", "berlin", "paris"} {
		flags := fmt.Sprintf("--dir /%s --listen 127.0.0.1:2%d357 --sidecar-listen 127.0.0.1:2%[2]d360", group, i+1)
		if group == "hub-b" {
			flags += " --external-endpoint hub-b.example.org:21359"
		}
		join(group, flags)
		shell(fmt.Sprintf(`systemd-run --unit %s-sidecar slim-cp sidecar --config /%[1]s/sidecar.yaml &&
			systemd-run --unit %[1]s-node slim --config /%[1]s/node.yaml`, group))
	}
	const whole = "slim-cp status --strict --wait --expect-nodes 4"
	shell(whole)

	// The ping takes 5 s, and gives the hub paths to carry.
	shell("systemd-run --unit ping slim-cp ping berlin paris --count 100 --timeout 1m")
	await("berlin → hub-a → paris", "slim-cp explain route paris/slim-cp/ping berlin")
	shell("systemctl stop slim-cp-node slim-cp-sidecar")

	ended := microseconds(t, shell("systemctl show slim-cp-node --value -p ExecMainExitTimestampMonotonic"))
	if aside := loggedAt(t, shell("journalctl -u slim-cp-sidecar -o json"), "the node has stepped aside"); aside > ended {
		t.Errorf("the hub stepped aside %d µs after its node had ended", aside-ended)
	}
	await("of 100 answered", "journalctl -u ping")
	wantText(t, shell("journalctl -u ping"), "100 of 100 answered")
	shell("slim-cp status --strict --wait")

	shell("systemctl start slim-cp-sidecar slim-cp-node && " + whole)
	wantText(t, shell("slim-cp explain link berlin paris || true"), "berlin → hub-a → paris")
}

// loggedAt returns when a journal in JSON first has a text, on the clock of systemd's monotonic timestamps.
func loggedAt(t *testing.T, journal, text string) int64 {
	t.Helper()
	for line := range strings.Lines(journal) {
		if strings.Contains(line, text) {
			var entry struct {
				At string `json:"__MONOTONIC_TIMESTAMP"`
			}
			must.Succeed(t, json.Unmarshal([]byte(line), &entry))
			return microseconds(t, entry.At)
		}
	}
	t.Fatalf("no %q in the journal:\n%s", text, journal)
	return 0
}

func microseconds(t *testing.T, text string) int64 {
	t.Helper()
	value, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	must.Succeed(t, err)
	return value
}
