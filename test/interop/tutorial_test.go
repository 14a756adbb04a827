//go:build interop

package interop_test

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/page"
	"github.com/slim-cp/slim-cp/test/process"
)

const (
	// isolate continues with the script $1 in namespaces: it gets its own ports,
	// and all of its processes end with it.
	isolate = `exec unshare --map-root-user --mount --net --pid --mount-proc --kill-child bash -euo pipefail -c "$1"`
	// prelude begins that script.
	prelude = `exec 2>&1
trap '[ $? = 0 ] || tail -n 15 ./*.log' EXIT
PATH=$PATH:/usr/sbin ip link set lo up
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
sudo() { echo "the tutorial must not need sudo"; false; }
`
	endOfBlock = "=== end of block"
)

// The tutorial's commands run as printed, and print what it shows.
func TestTutorial(t *testing.T) {
	t.Parallel()
	var commands []string
	shown := map[int]page.Block{} // by the index of its command
	for _, block := range page.Blocks(t, "tutorial.md") {
		switch block.Language {
		case "bash":
			commands = append(commands, block.Text+"echo "+endOfBlock+"\n")
		case "text":
			shown[len(commands)-1] = block
		}
	}
	// The block that installs from PyPI needs the machine's network, so it runs ahead, and leaves
	// a link in its place. The final wait returns only if the tutorial has stopped all that it started.
	folder := t.TempDir()
	at := slices.IndexFunc(commands, func(block string) bool { return strings.Contains(block, "pip install") })
	install := `(cd "$TMPDIR"` + "\n" + commands[at] + ") >&2\n"
	commands[at] = `ln -s "$TMPDIR/venv" venv; echo ` + endOfBlock + "\n"
	code, output, _ := process.Run(t, process.Spec{
		Name: "the tutorial", Path: "bash", Dir: filepath.Join("..", ".."), Env: []string{"TMPDIR=" + folder}, LogLines: 250,
		Args: []string{"-euc", install + isolate, "tutorial", prelude + strings.Join(commands, "") + "wait"},
	}, 5*time.Minute)
	if code != 0 {
		t.Fatalf("exit code %d", code)
	}

	printed := strings.Split(output, endOfBlock)
	for i, block := range shown {
		// The lines come in this order; others may be between them.
		pattern := strings.NewReplacer("…", ".*", "\n", "\n(?:.*\n)*").Replace(regexp.QuoteMeta(block.Text))
		if !regexp.MustCompile("(?m)^" + pattern).MatchString(printed[i]) {
			t.Errorf("%s shows\n%sbut the commands print%s", block.Heading, block.Text, printed[i])
		}
	}
	links := regexp.MustCompile(`(?m)^\s*([0-9a-f-]{8,}) .*APPLIED`).FindAllStringSubmatch(output, -1)
	if len(links) != 2 || links[0][1] != links[1][1] {
		t.Errorf("want one link id before and after the kill, got %q", links)
	}
}
