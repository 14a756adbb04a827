//go:build compat

package compat_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// An archive has these folders from schema 9 on. The first is laid out like twoHubsDir, and has a guard and a
// hub that is held down. The second is a generated directory whose replica takes port 443.
const (
	guardedDir = "guarded"
	lowPortDir = "low-port"
)

// wantGuarded checks what 0.6.0 adds to the state.
func wantGuarded(t *testing.T, archive string, restores bool) {
	t.Helper()
	g := openGenerated(t, archive, guardedDir, restores)
	g.wantFactsAcrossUpgrade(t, restores, g.guardedFacts)
	g.mustOperate(t, "admin", "topology", "apply", filepath.Join(g.dir, clusterDir, fleetFile), "--dry-run", "--exit-code")
}

func (g generated) guardedFacts(t *testing.T) []string {
	t.Helper()
	view := g.savedView(t)
	guard := view.Fleet().GetGuard()
	lines := append(g.facts(t), fmt.Sprintf("guard %v report=%t", guard.GetTrusted(), guard.GetReport()))
	for node := range view.Nodes() {
		lines = append(lines, fmt.Sprintf("started %s time=%d", node.ID, node.StartedAt.UnixNano()))
		if node.IsHeldDown() {
			lines = append(lines, fmt.Sprintf("aside %s until=%d", node.ID, node.Aside.HeldUntil.UnixNano()))
		}
	}
	for link := range view.Links() {
		if link.Live() && link.Losses.Source != "" {
			lines = append(lines, fmt.Sprintf("loss %s source=%s", link.ID, link.Losses.Source))
		}
	}
	slices.Sort(lines)
	return lines
}

// wantLowPort renews the directory. The drop-in and the port of invitations must stay, and no file may count as edited.
func wantLowPort(t *testing.T, dir string) {
	t.Helper()
	wantRenewed(t, dir)
	if !strings.Contains(read(t, dir, "replicas/cp-1/low-port.conf"), "CAP_NET_BIND_SERVICE") {
		t.Error("the drop-in does not let the replica take port 443")
	}
	if edited, _ := filepath.Glob(filepath.Join(dir, "*", "*", "*.new")); len(edited) > 0 { // The pattern is valid.
		t.Errorf("the renewal takes files for edited: %v", edited)
	}
}

// runGuard lets the guard report in a star whose hub has no sidecar, so that no link is guarded. To enforce it
// is refused, since the file has no rules.
func (s shell) runGuard(t *testing.T) {
	const star = timeless + `topology: {links: [{group: group-1, neighbors: ["*"]}]}` + "\n"
	r := process.Form(t, s.binaries, process.Member{Name: "cp-1", YAML: star})[0]
	r.WaitStdout(t, process.StartedLine, commandTime)
	fleet, err := simulator.NewFleet(simulator.FleetOptions{
		Groups: 3, NodesPerGroup: 1, Names: 1, Node: simulator.NodeOptions{Servers: []simulator.Server{{r.Southbound}}},
	})
	must.Succeed(t, err)
	t.Cleanup(fleet.Close)
	must.Succeed(t, fleet.Start())
	waitDelivery(t, r, fleet)
	for _, mode := range []string{"report", "enforce"} {
		write(t, s.dir, mode+".yaml", star+"guard: {trusted: [group-1], mode: "+mode+"}\n")
		s.run(t, r, "slim-cp topology apply "+mode+".yaml --force")
		s.run(t, r, "slim-cp topology show")
	}
	waitDelivery(t, r, fleet)
	s.run(t, r, "slim-cp status --strict --expect-groups group-1")
	s.run(t, r, "slim-cp link list --sort msgs_out/s")
}
