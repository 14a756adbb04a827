package operator

import (
	"fmt"

	"github.com/spf13/cobra"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// groupStatus sums up the states of a group's nodes.
type groupStatus struct {
	nodes, connected int
	// hasSidecar is true if a sidecar keeps the links of one of the nodes.
	hasSidecar bool
}

// String returns the STATUS cell of "group list", with the words of "status".
func (s groupStatus) String() string {
	switch {
	case s.nodes == 0:
		return absent
	case s.connected == s.nodes:
		return "CONNECTED"
	case s.connected > 0:
		return fmt.Sprintf("CONNECTED (%d of %d)", s.connected, s.nodes)
	case s.hasSidecar:
		return "CUT OFF"
	}
	return "DOWN"
}

// fetchGroupStatuses returns the status of each group that has a node. It reads the list of nodes,
// since upstream's list of groups has no state.
func (t *commandTree) fetchGroupStatuses(command *cobra.Command) (map[string]groupStatus, error) {
	nodes, trailer, err := t.fetchNodes(command, "list groups")
	statuses, hasSidecar := map[string]groupStatus{}, trailerBitmap(trailer, "slimcp-held-bin")
	for i, node := range nodes {
		s := statuses[node.GetDomain()]
		s.nodes++
		if node.GetStatus() == controlplanepb.NodeStatus_NODE_STATUS_CONNECTED {
			s.connected++
		}
		s.hasSidecar = s.hasSidecar || hasSidecar.Bit(i) == 1
		statuses[node.GetDomain()] = s
	}
	return statuses, err
}
