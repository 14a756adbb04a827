//go:build e2e

package e2e_test

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/page"
)

// A replica that the leader has removed returns by the steps of the page, and so does one that has left.
func TestHowToBringBackARemovedReplica(t *testing.T) {
	t.Parallel()
	s := installSite(t)
	s.deadAfter = "10s"
	s.start()
	s.section("change.md", "Grow to five replicas")

	s.kill("cp-3")
	eventually(t, "the leader has removed cp-3", func() bool {
		return !strings.Contains(s.shell(workstation, "slim-cp cluster status -o name"), "cp-3")
	})
	s.bringBack()

	s.shell(workstation, "slim-cp cluster leave --server cp-3.example.org:50051")
	s.replicas["cp-3"].Wait(t, clusterTime)
	s.bringBack()
}

// bringBack follows the page for cp-3, one of five replicas. The page's last check must fail before that.
func (s *site) bringBack() {
	s.t.Helper()
	steps := page.Section(s.t, "replace.md", "Replace a failed replica")
	last := &steps[len(steps)-1]
	last.Text = strings.Replace(last.Text, "--expect-replicas 3", "--expect-replicas 5", 1)
	lines := strings.Split(strings.TrimSpace(last.Text), "\n")
	s.shell(workstation, "slim-cp cluster status --wait")
	s.want("! "+lines[len(lines)-1]+" --timeout 3s", "4 of 5 expected replicas")

	s.section("replace.md", "Bring back a removed replica")
	for _, step := range steps {
		s.run(step, nil)
	}
	s.awaitOutput("cluster status", "failure tolerance: 2")
}
