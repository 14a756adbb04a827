//go:build compat

package compat_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// An archive has lineageFile from schema 12 on. It has the lines of lineageFacts.
const lineageFile = "lineage.txt"

// lineageFacts lists what schema 12 adds to the state: the leaderships before the present one, and the
// credential of each node's last session. Each start of a replica adds a leadership, and ends the sessions.
func lineageFacts(t *testing.T, r *process.Replica) (lines []string) {
	t.Helper()
	path, store := filepath.Join(t.TempDir(), snapshotFile), fsm.New()
	r.MustOperate(t, "snapshot", "save", path)
	saved := read(t, "", path)
	lineage := must.Value(fsm.ReadSnapshot(strings.NewReader(saved))).Info().Lineage
	for _, leadership := range lineage[:max(0, len(lineage)-1)] {
		lines = append(lines, fmt.Sprintf("leadership %d from %d", leadership.GetId(), leadership.GetFirstIndex()))
	}
	must.Succeed(t, store.Restore(strings.NewReader(saved)))
	for node := range store.View().Nodes() {
		if credential := node.LastSession.Credential; credential != "" {
			lines = append(lines, fmt.Sprintf("credential %s %s", node.ID, credential))
		}
	}
	slices.Sort(lines)
	return lines
}
