//go:build deploy

package deploy_test

import (
	"strings"
	"testing"
)

// testUnattendedSite freezes and breaks a replica and a site that run under the packaged units.
func testUnattendedSite(t *testing.T, deb string) {
	shell := startSiteMachine(t, deb)
	waitFor := func(seconds, condition string) {
		t.Helper()
		shell("timeout " + seconds + " sh -c 'until " + condition + "; do sleep 0.2; done'")
	}
	property := func(unit, name string) string {
		return strings.TrimSpace(shell("systemctl show --value -p " + name + " " + unit))
	}
	shell(`slim-cp group invite berlin --address 127.0.0.1:20052 --ca-file /files/ca.pem | slim-cp group join - --dir /etc/slim &&
		systemctl start slim-cp-sidecar slim-cp-node`)
	const isServed = `slim-cp sidecar status -o json | grep -q "attached.: *true"`
	waitFor("60", isServed)
	waitFor("10", `systemctl show -p StatusText slim-cp-sidecar | grep -q "has no link"`)

	for _, unit := range []string{"slim-cp", "slim-cp-sidecar"} {
		if restarts := property(unit, "NRestarts"); restarts != "0" {
			t.Errorf("%s was restarted %s times without a fault", unit, restarts)
		}
		frozen := property(unit, "MainPID")
		shell("kill -STOP " + frozen)
		waitFor("30", "systemctl show --value -p MainPID "+unit+` | grep -qvx -e 0 -e `+frozen)
		waitFor("60", isServed)
	}

	shell("kill -STOP " + property("slim-cp-sidecar", "MainPID") + " && timeout 15 systemctl stop slim-cp-node")
	shell("kill -CONT " + property("slim-cp-sidecar", "MainPID") + " && systemctl start slim-cp-node")
	waitFor("60", isServed)

	shell("echo 'northbound: [' | tee -a /etc/slim-cp/slim-cp.yaml >> /etc/slim/sidecar.yaml && ! systemctl reload slim-cp")
	wantText(t, shell("slim-cp sidecar status; test $? = 4"), "a restart would fail")
	for _, unit := range []string{"slim-cp", "slim-cp-sidecar"} {
		shell("! systemctl restart " + unit)
		waitFor("10", "systemctl is-failed -q "+unit)
		if code := property(unit, "ExecMainStatus"); code != "78" {
			t.Errorf("%s has exited with %s", unit, code)
		}
	}
	wantText(t, shell("journalctl -u slim-cp-sidecar -p warning -o cat"), "[WARN]")
	if lines := shell("journalctl -u slim-cp-sidecar -p warning -o cat"); strings.Contains(lines, "[INFO]") {
		t.Errorf("among the warnings are:\n%s", lines)
	}
}
