package page

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

const (
	// isolate continues with the script $1 in namespaces: it gets its own ports,
	// and all of its processes end with it.
	isolate = `exec unshare --map-root-user --mount --net --pid --mount-proc --kill-child bash -euo pipefail -c "$1"`
	// prelude begins that script.
	prelude = `exec 2>&1
trap '[ $? = 0 ] || tail -n 15 ./*.log' EXIT
` + process.SetUpNetwork + `unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
sudo() { echo "a page must not need sudo"; false; }
`
	endOfBlock = "=== end of block"
)

// Paste runs the bash blocks in one shell at the project's root, checks that each prints the text block
// that follows it, and returns all output. The script ahead runs first, with the machine's network.
func Paste(t *testing.T, ahead string, blocks []Block) string {
	t.Helper()
	root, err := process.Root()
	if err != nil {
		t.Fatal(err)
	}
	var commands []string
	shown := map[int]Block{} // by the index of its command
	for _, block := range blocks {
		switch block.Language {
		case "bash":
			commands = append(commands, block.Text+"echo "+endOfBlock+"\n")
		case "text":
			shown[len(commands)-1] = block
		}
	}
	// The final wait returns only if the page has stopped all that it started.
	code, output, _ := process.Run(t, process.Spec{
		Name: "the page", Path: "bash", Dir: root, Env: []string{"TMPDIR=" + t.TempDir()}, LogLines: 250,
		Args: []string{"-euc", ahead + "\n" + isolate, "page", prelude + strings.Join(commands, "") + "wait"},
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
	return output
}
