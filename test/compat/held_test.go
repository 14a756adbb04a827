//go:build compat

package compat_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// An archive has heldDir from schema 10 on. It is laid out like twoHubsDir. Two of its hubs were held down and
// are unreachable, and the sidecar of the third has "wait_for_routes: false".
const (
	heldDir        = "held"
	hubWithoutWait = "hub-c"
)

// wantHoldsKept checks what 0.7.0 adds to the state and to a sidecar's file.
func wantHoldsKept(t *testing.T, archive string, restores bool) {
	t.Helper()
	g := openGenerated(t, archive, heldDir, restores)
	g.wantFactsAcrossUpgrade(t, restores, g.heldFacts)

	hub := filepath.Join(g.dir, hubWithoutWait)
	moveSite(t, hub, strings.NewReplacer(storedDir, g.dir))
	code, stdout, stderr := process.Run(t, process.Spec{
		Name: "slim-cp", Path: g.binaries.Path("slim-cp"), Args: []string{"config", "check", filepath.Join(hub, "sidecar.yaml")},
	}, commandTime)
	if code != 0 || strings.Contains(stdout, "wait_for_routes") {
		t.Errorf("the hub's sidecar.yaml is not understood: %s%s", stdout, stderr)
	}
}

// heldFacts adds the holds that unreachable hubs keep for their return.
func (g generated) heldFacts(t *testing.T) []string {
	t.Helper()
	lines := g.guardedFacts(t)
	for node := range g.savedView(t).Nodes() {
		if node.Aside.State == fsm.Unreachable && !node.Aside.HeldUntil.IsZero() {
			lines = append(lines, fmt.Sprintf("aside %s until=%d", node.ID, node.Aside.HeldUntil.UnixNano()))
		}
	}
	slices.Sort(lines)
	return lines
}
