//go:build interop

package interop_test

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/page"
)

var a2a = flag.Bool("a2a", false, "run the example that needs the packages of a2a/requirements.txt")

// The page for application developers continues from the tutorial's two sites.
func TestA2AExample(t *testing.T) {
	if !*a2a {
		t.Skip(`"make a2a" installs slima2a and runs this test`)
	}
	t.Parallel()
	var blocks []page.Block
	for _, block := range page.Blocks(t, "tutorial.md") {
		if strings.HasPrefix(block.Heading, "4.") {
			break
		}
		block.Text = strings.Replace(block.Text, "python3 -m venv venv", `ln -s "$A2A_VENV" venv`, 1)
		blocks = append(blocks, block)
	}
	// Without an index, pip succeeds only if the pages name the versions that are installed.
	const ahead = `export PIP_NO_INDEX=1 A2A_VENV="$PWD/test/interop/a2a/venv"`
	paste(t, ahead, slices.Concat(blocks, page.Blocks(t, "applications.md")))
}
