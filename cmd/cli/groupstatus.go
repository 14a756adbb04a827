package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// groupStatus sums up the states of a group's nodes.
type groupStatus struct {
	nodes, connected int
	// mayKeepLinks is true if one of the nodes has a sidecar, and is not known to have gone down.
	mayKeepLinks bool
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
	case s.mayKeepLinks:
		return "CUT OFF"
	}
	return "DOWN"
}

// fetchGroupStatuses returns the status of each group that has a node. It reads the list of nodes,
// since upstream's list of groups has no state.
func (t *commandTree) fetchGroupStatuses(command *cobra.Command) (map[string]groupStatus, error) {
	nodes, trailer, err := t.fetchNodes(command, "list groups")
	statuses := map[string]groupStatus{}
	hasSidecar, down := trailerBitmap(trailer, "slimcp-held-bin"), trailerBitmap(trailer, "slimcp-down-bin")
	for i, node := range nodes {
		s := statuses[node.GetDomain()]
		s.nodes++
		if node.GetStatus() == controlplanepb.NodeStatus_NODE_STATUS_CONNECTED {
			s.connected++
		}
		s.mayKeepLinks = s.mayKeepLinks || hasSidecar.Bit(i) == 1 && down.Bit(i) == 0
		statuses[node.GetDomain()] = s
	}
	return statuses, err
}
