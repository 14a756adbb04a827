//go:build e2e

package upgrade_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/compat/joined"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// A fleet of 0.9.0 has tenants without a guard, and a site whose secret was replaced. Neither would be
// accepted now, and both keep their links.
func TestNewRefusalsSpareWhatIsActive(t *testing.T) {
	before, present := buildBefore(t), buildPresent(t)
	t.Parallel()
	issuer, sites := authority.New(t), joined.New()
	u := newCluster(t, before, present, process.Member{SouthboundTLS: "{source: " + issuer.Issue(t, "southbound") + "}"})
	u.network = sites.Network
	first := u.replicas[0]
	tenants := func(groups ...string) string {
		text := "topology:\n  registration_auth: {type: shared_secret}\n  segments:\n"
		for _, group := range groups {
			text += fmt.Sprintf("    - {name: %s, links: [{group: hub, neighbors: [%[1]s]}]}\n", group)
		}
		path := filepath.Join(t.TempDir(), "fleet.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	first.MustOperate(t, "topology", "apply", tenants("acme", "globex"))
	joinedSites := map[string]*joined.Site{}
	for _, group := range []string{"hub", "acme", "globex"} {
		invite, dir := []string{"group", "invite", group, "--ca-file", issuer.CA()}, t.TempDir()
		for _, r := range u.replicas {
			invite = append(invite, "--address", r.Southbound)
		}
		first.MustOperate(t, append([]string{"group", "join", first.MustOperate(t, invite...)}, joined.Flags(t, dir)...)...)
		joinedSites[group] = sites.Start(t, before.Binaries, dir)
	}
	u.wantHeld(t, joinedSites["acme"], joinedSites["hub"])
	u.wantHeld(t, joinedSites["globex"], joinedSites["hub"])
	u.operate(t, first, "status", "--wait")
	first.MustOperate(t, "group", "add", "globex", strings.Repeat("another secret ", 3))

	stop := watchKept(t, sites.Network, joinedSites["acme"], joinedSites["globex"])
	for _, r := range slices.Backward(u.replicas) {
		u.restart(t, r, present, func() {})
	}
	wantActive(t, u.operate(t, first, "cluster", "finalize-upgrade"), present.schema(t))
	u.wantHeld(t, joinedSites["acme"], joinedSites["hub"])
	observer.Eventually(t, "status names the site", func(context.Context) error {
		if code, stdout, _ := first.Operate(t, "status"); code == 0 || !strings.Contains(stdout, "node "+joinedSites["globex"].Node.ID()) {
			return errors.New(stdout)
		}
		return nil
	})
	u.operate(t, first, "topology", "apply", tenants("acme", "globex"))
	if code, _, stderr := first.Operate(t, "topology", "apply", tenants("acme", "globex", "initech")); code == 0 || !strings.Contains(stderr, "guard: {") {
		t.Errorf("a new tenant gets exit code %d: %s", code, stderr)
	}
	stop()
}
