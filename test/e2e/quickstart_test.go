//go:build e2e

package e2e_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/page"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// The commands for the simulated fleet print what the tutorial shows.
func TestQuickStart(t *testing.T) {
	t.Parallel()
	d := process.NewDesk(t, binaries.Path("slim-cp"))
	d.Dev(t, "")
	for _, block := range page.Section(t, "tutorial.md", "Try a simulated fleet") {
		steps := strings.Split(block.Text, "$ slim-cp ")[1:]
		if len(steps) == 0 {
			t.Errorf("a block under %q has no command", block.Heading)
		}
		for _, step := range steps {
			arguments, shown, _ := strings.Cut(step, "\n")
			want := regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(shown), "…", ".*"))
			if code, stdout, stderr := d.Try(t, `"$CP" `+arguments); code != 0 || !want.MatchString(stdout) {
				t.Errorf("%s: the page shows\n%sbut it exits with %d after\n%s%s", arguments, shown, code, stdout, stderr)
			}
		}
	}
}
