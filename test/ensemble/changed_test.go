package ensemble_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/internal/simulator"
)

func TestCommandsSayWhetherTheyHaveChangedAnything(t *testing.T) {
	e := formInviting(t, "{registration_auth: {type: shared_secret}}")
	asked := 0
	// want runs a command at each replica in turn, so that a repetition meets another one.
	want := func(changed bool, line ...string) (document map[string]any) {
		t.Helper()
		asked++
		stdout := e.operate([]string{"a", "b", "c"}[asked%3], append(strings.Fields(strings.Join(line, " ")), "-o", "json")...)
		if err := json.Unmarshal([]byte(stdout), &document); err != nil || document["changed"] != changed {
			t.Errorf("%s: want changed to be %t: %s", line, changed, stdout)
		}
		return document
	}
	twice := func(lines ...string) {
		t.Helper()
		for _, line := range lines {
			want(true, line)
			want(false, line)
		}
	}
	twice("group add x "+oldSecret, "segment add s", "link add x y", "log-level warn --replica a")
	e.prove("x", "1", oldSecret, func(options *simulator.NodeOptions) {
		options.TLS = e.ca.Trust()
		options.TLS.ServerName = "127.0.0.1"
	})
	e.shows("node list", "x/1")
	twice("node drain x/1 --detach", "node undrain x/1", "node drain x/1")
	want(true, "group add x", newSecret, "--keep-old 1h")
	twice("group add x "+newSecret+" --force", "node evict x/1", "node allow x/1", "group evict x", "group allow x", "group remove x")
	twice("group evict far --force", "group allow far") // Nothing but the history knows that group.
	twice(fmt.Sprint("invitation revoke ", want(true, e.invitation("z")...)["id"]))
	twice("link remove x y")
	want(false, "link remove y x")
	want(true, "segment remove s")
	for _, line := range []string{"link remove x misspelt", "cluster allow misspelt", "segment remove s", "group remove misspelt", "group allow misspelt", "node allow x/9", "invitation revoke 0123456789ab"} {
		if _, stderr, code := e.try("b", strings.Fields(line)...); code != exit.Failed || !strings.Contains(stderr, "NOT_FOUND") {
			t.Errorf("%s: exit code %d: %s", line, code, stderr)
		}
	}
	e.says([]string{"segment", "add", "default"}, "nothing was changed")

	saved := filepath.Join(t.TempDir(), "saved")
	e.operate("a", "snapshot", "save", saved)
	want(true, "snapshot restore --force", saved)
	e.operate("a", "cluster", "status", "--wait")
	want(false, "cluster init")
	want(false, "cluster finalize-upgrade")
	follower := e.followers()[0].name
	twice("cluster demote "+follower, "cluster promote "+follower)
	e.operate("a", "cluster", "status", "--wait")
	twice("cluster transfer-leader " + follower)
	leaving := e.followers()[0].name
	for _, line := range []string{"cluster remove " + leaving, "cluster allow " + leaving} {
		for _, changed := range []bool{true, false} {
			if got := e.operate(follower, strings.Fields(line+" -o json")...); !strings.Contains(got, fmt.Sprint(`"changed": `, changed)) {
				t.Errorf("%s: want changed to be %t: %s", line, changed, got)
			}
		}
	}
}
