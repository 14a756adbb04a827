//go:build interop

package interop_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/page"
)

// The tutorial's commands run as printed, and print what it shows.
func TestTutorial(t *testing.T) {
	t.Parallel()
	// TestExamples runs the sections that need a second terminal.
	blocks := slices.DeleteFunc(page.Blocks(t, "tutorial.md"), func(block page.Block) bool {
		return block.Heading == ownAgent || block.Heading == killAHub
	})
	// The block that installs from PyPI needs the machine's network, so it runs ahead, and leaves
	// a link in its place.
	at := slices.IndexFunc(blocks, func(block page.Block) bool { return strings.Contains(block.Text, "pip install") })
	install := `(cd "$TMPDIR"` + "\n" + blocks[at].Text + ") >&2"
	blocks[at].Text = `ln -s "$TMPDIR/venv" venv` + "\n"
	output := page.Paste(t, install, blocks)

	links := regexp.MustCompile(`(?m)^\s*([0-9a-f-]{8,}) .*APPLIED`).FindAllStringSubmatch(output, -1)
	if len(links) != 2 || links[0][1] != links[1][1] {
		t.Errorf("want one link id before and after the kill, got %q", links)
	}
}
