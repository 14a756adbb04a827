package generate_test

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

func TestADryRunNamesTheReplicasToRestartOnlyInAnExistingCluster(t *testing.T) {
	clitest.Isolate(t)
	const hosts, restart = "cp-1.example cp-2.example cp-3.example", "would have to be started or restarted: "
	if got := generateLine(t, hosts+" --dry-run").Stdout; strings.Contains(got, restart) {
		t.Errorf("for a new cluster:\n%s", got)
	}
	generateLine(t, hosts)
	_, replicas, _ := strings.Cut(generateLine(t, "cp-4.example --remove cp-3.example --dry-run").Stdout, restart)
	clitest.WantParts(t, replicas, "cp-4")
}
