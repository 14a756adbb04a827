//go:build e2e

package e2e_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// The kernel of a frozen replica keeps its connections, and accepts new ones, as a proxy in front of a
// machine without power does.
func TestSidecarLeavesAFrozenReplica(t *testing.T) {
	t.Parallel()
	replicas := process.FormCluster(t, binaries, 3, "")
	var addresses []string
	for _, r := range replicas {
		addresses = append(addresses, "http://"+r.Southbound)
	}
	settings := fmt.Sprintf("controller: {endpoint: %q, %s}\n", strings.Join(addresses, ","), plainTLS)
	network := simulator.NewNetwork(simulator.NetworkOptions{})
	site := startHeld(t, network, "site", settings)
	startHeld(t, network, "hub", settings)
	replicas[0].MustOperate(t, "link", "add", "site", "hub")
	replicas[0].MustOperate(t, "status", "--wait", "--expect-nodes", "2")
	holder := func(asked *process.Replica) int {
		var info struct{ Replica string }
		_, shown, _ := asked.Operate(t, "node", "show", "site/n", "-o", "json")
		_ = json.Unmarshal([]byte(shown), &info) // There is none during an election.
		return slices.IndexFunc(replicas, func(r *process.Replica) bool { return r.Member.Name == info.Replica })
	}
	frozen := holder(replicas[0])
	replicas[frozen].Signal(t, syscall.SIGSTOP)
	defer replicas[frozen].Signal(t, syscall.SIGCONT)

	site.waitLog(t, "is silent")
	eventually(t, "a session at another replica", func() bool {
		at := holder(replicas[(frozen+1)%3])
		return at >= 0 && at != frozen
	})
	site.waitMetric(t, "attachments_total", 2)
	site.waitMetric(t, "releases_total", 0)
}
