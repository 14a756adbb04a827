//go:build compat

package compat_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// An archive has copiedDir from schema 11 on. It is laid out like twoHubsDir. A copy of each of its two hubs was
// running: that of hub-a is in Raft's snapshot, and that of hub-b in the log. A site's sidecar had restarted.
const copiedDir = "copied"

// restoredFile is the factsFile of copiedDir after a restore. The saved snapshot is older than the log, in which the
// link between the hubs was replaced. A restore also keeps the listeners of the originals, and a start those of the
// copies.
const restoredFile = "restored.txt"

// storeCopied notes what the writer of an archive lists from copiedDir's data directory, and from its snapshot.
func storeCopied(t *testing.T, dir string) {
	t.Helper()
	for _, file := range []string{factsFile, restoredFile} {
		scratch := t.TempDir()
		tar(t, "-xzf", *given, "-C", scratch)
		scratch = filepath.Join(scratch, copiedDir)
		if file == restoredFile {
			must.Succeed(t, os.RemoveAll(filepath.Join(scratch, dataDir)))
		}
		g := startGenerated(t, process.Binaries(*writer), scratch)
		if file == restoredFile {
			g.mustOperate(t, "admin", "snapshot", "restore", "--force", filepath.Join(scratch, snapshotFile))
		}
		write(t, dir, file, strings.Join(g.copiedFacts(t), "\n"))
	}
}

// wantCopiesKept checks what 0.8.0 adds to the state.
func wantCopiesKept(t *testing.T, archive string, restores bool) {
	t.Helper()
	g := openGenerated(t, archive, copiedDir, restores)
	if restores {
		write(t, g.dir, factsFile, read(t, g.dir, restoredFile))
	}
	g.wantFactsAcrossUpgrade(t, restores, g.copiedFacts)

	// The marks of duplicates end with their sessions when a replica starts, so only the stored file shows them.
	store := fsm.New()
	must.Succeed(t, store.Restore(strings.NewReader(read(t, "", filepath.Join(g.dir, snapshotFile)))))
	var marked []string
	for node := range store.View().Nodes() {
		for _, session := range node.Sessions {
			if session.Duplicate {
				marked = append(marked, node.ID)
			}
		}
	}
	slices.Sort(marked)
	if want := []string{"hub-a/n", "hub-a/n", "hub-b/n", "hub-b/n"}; !slices.Equal(marked, want) {
		t.Errorf("the sessions that are marked as duplicates belong to %v, want %v", marked, want)
	}
}

// copiedFacts adds the nodes that have confirmed an index in an earlier session.
func (g generated) copiedFacts(t *testing.T) []string {
	t.Helper()
	lines := g.guardedFacts(t)
	for node := range g.savedView(t).Nodes() {
		if node.AckedEarlier > 0 {
			lines = append(lines, "earlier "+node.ID)
		}
	}
	slices.Sort(lines)
	return lines
}
