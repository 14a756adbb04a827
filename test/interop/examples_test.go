//go:build interop

package interop_test

import (
	"flag"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/page"
)

var (
	a2a = flag.Bool("a2a", false, "run the example that needs the packages of a2a/requirements.txt")
	sdk = flag.Bool("sdk", false, "run the example that needs the packages of sdk/requirements.txt")
)

// These sections of the tutorial use the fleet of two_sites.py.
const (
	ownAgent = "Try your own agent"
	killAHub = "Kill a hub"
)

// The tutorial's own agent and the examples of the page for developers work on the fleet of two_sites.py.
func TestExamples(t *testing.T) {
	t.Parallel()
	blocks := page.Section(t, "tutorial.md", ownAgent)[1:]
	for _, heading := range []string{"Talk in a session", "Call a SlimRPC server", "Open a channel with MLS"} {
		blocks = append(blocks, page.Section(t, "applications.md", heading)...)
	}
	// The reader copies the process id by hand.
	blocks = append(blocks, page.Block{Language: "bash", Text: "hub_a=$(sed -n 's/^ *hub-a *process //p' fleet.log)\n"})
	blocks = append(blocks, page.Section(t, "tutorial.md", killAHub)...)
	pasteBesideTwoSites(t, filepath.Dir(filepath.Dir(python(3))), blocks)
}

func TestA2AExample(t *testing.T) {
	if !*a2a {
		t.Skip(`"make a2a" installs slima2a and runs this test`)
	}
	t.Parallel()
	pasteBesideTwoSites(t, "a2a/venv", page.Section(t, "applications.md", "Call an A2A agent at another site"))
}

func TestSDKExample(t *testing.T) {
	if !*sdk {
		t.Skip(`"make sdk" installs agntcy-app-sdk and runs this test`)
	}
	t.Parallel()
	// Offline, uv succeeds only if the page names the version that is installed.
	const installed = `mkdir sdk; ln -s "$VENV/../sdk/venv" sdk/venv; export UV_OFFLINE=1 UV_NO_CACHE=1`
	blocks := page.Section(t, "applications.md", "Use agntcy-app-sdk")
	blocks[0].Text = strings.Replace(blocks[0].Text, "python3.14 -m venv sdk/venv", installed, 1)
	blocks[0].Text += "rm -f \"$TMPDIR\"/uv-*.lock\n" // It would count as a file that the fleet has left.
	pasteBesideTwoSites(t, "venv", blocks)
}

// pasteBesideTwoSites starts the fleet as the tutorial does, and pastes the blocks while it runs.
// Then Ctrl-C must leave neither a file nor a process.
func pasteBesideTwoSites(t *testing.T, venv string, blocks []page.Block) {
	t.Helper()
	const (
		// A folder with links stands in for the checkout, in which the blocks would leave files.
		enter = `mkdir "$TMPDIR/clone" "$TMPDIR/t"
ln -s "$PWD/docs" "$TMPDIR/clone"
cd "$TMPDIR/clone"
export TMPDIR="$TMPDIR/t"
`
		background = ` > fleet.log 2>&1 &
fleet=$!
until grep -qs 'The fleet is ready' fleet.log; do kill -0 $fleet; sleep 0.1; done
cat fleet.log
if grep -q warning fleet.log; then false; fi
`
		// The shell has a namespace of processes to itself.
		interrupt = `kill -INT $fleet
wait $fleet
wait
echo "files: $(ls -A "$TMPDIR")."
echo processes: /proc/[0-9]*
`
	)
	start := page.Section(t, "tutorial.md", ownAgent)[0].Text
	start = strings.Replace(strings.TrimSpace(start), "python3 -m venv venv", `ln -s "$VENV" venv`, 1)
	// Without an index, pip succeeds only if the pages name the versions that are installed.
	ahead := `export PIP_NO_INDEX=1 PYTHONDONTWRITEBYTECODE=1 VENV="` + must.Value(filepath.Abs(venv)) + `"`
	page.Paste(t, ahead, slices.Concat(
		[]page.Block{
			{Language: "bash", Text: enter + start + background},
			{Heading: "The start", Language: "text", Text: "Converged: 4 of 4 nodes connected, 4 with a sidecar, 5 of 5 links applied…\n"},
		},
		blocks,
		[]page.Block{
			{Language: "bash", Text: interrupt},
			{Heading: "Ctrl-C", Language: "text", Text: "files: .\nprocesses: /proc/1\n"},
		},
	))
}
