//go:build e2e

package e2e_test

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// An operator maintains nodes through a follower.
func TestNodesAreDrainedAndForgotten(t *testing.T) {
	const node = "group-1/node-1"
	replicas := process.FormCluster(t, binaries, 3, mesh)
	leader, others := leaderOf(t, replicas)
	r := others[0]
	r.WaitStdout(t, process.StartedLine, clusterTime)
	shows := func(line string, words ...string) {
		t.Helper()
		eventually(t, line+" to show "+strings.Join(words, ", "), func() bool {
			_, stdout, _ := r.Operate(t, strings.Fields(line)...)
			return containsAll(stdout, words)
		})
	}
	f := startFleet(t, r, 4, 2, 1)
	shows("status --wait --expect-nodes 8 --expect-groups group-1,group-4", "Converged", "8 of 8 nodes")
	shows("name list --group group-2", "1 name(s)", "group-2/node-1")
	fails(t, r, 1, []string{"not found; did you mean " + node + "?"}, "node", "drain", "group-1/node1")

	r.MustOperate(t, "node", "drain", "group-1/node-2")
	fails(t, r, 4, []string{"3 link(s) must stay"}, "node", "drain", node)
	shows("node show "+node, "Links: 3", "stays: no peer")
	r.MustOperate(t, "node", "undrain", "group-1/node-2")
	r.MustOperate(t, "node", "drain", node)
	f.wantDelivery(t)
	shows("node list", "CONNECTED (drained)")
	shows("explain link group-1 group-2", "the link was lost", "node "+node+" is drained")

	leader.Kill(t)
	shows("events --kind cluster --state failed --since 10m", leader.Member.Name, "cannot be reached")
	others[1].Kill(t)
	shows("status --stale", "8 of 8 nodes", "has been drained for")
	shows("topology show --stale", "neighbors")
	shows("explain link group-1 group-2 --stale", "works")
	r.Stop(t) // A kill could cost nodes that speak plaintext (docs/without-sidecars.md).
	f.control(t, "kill", node)
	for _, r := range replicas {
		r.Launch(t)
	}
	r.WaitLog(t, "node registered", "group-4/node-1") // The state has the earlier sessions for a moment.
	shows("status", ": 7 of ")
	f.control(t, "start", node)
	shows("node show "+node, "CONNECTED for", "Drained:", "Links: 0")

	fails(t, r, 1, []string{"is connected"}, "group", "forget", "group-4")
	f.control(t, "kill", "group-4/node-1")
	f.control(t, "kill", "group-4/node-2")
	shows("node forget group-4/node-1", "forgotten")
	shows("group forget group-4", "forgotten, with 1 node(s)")
	shows("status --wait --expect-all", "Converged", "6 of 6 nodes connected, 3 of 3 links")
	shows("audit list -o wide", "drain node node="+node, "undrain node", "forget node node=group-4/node-1", "forget group group=group-4")
}
