package cli

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

func TestTheHelpOfTopologyApplyNamesWhatNeedsForce(t *testing.T) {
	isolate(t)
	help := strings.Join(strings.Fields(runLine(t, "", "topology apply --help", exit.Done).Stdout), " ")
	clitest.WantParts(t, help, "part groups", "path too long", "refuse a running name", "end a secret", "without a secret",
		"a hub in use out of an enforced guard.trusted", "trusts no group that has a node", "matches nothing", "also with --force")
}
