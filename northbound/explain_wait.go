package northbound

import (
	"fmt"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// waitText says what the routes of a node wait for; empty if the leader has named nothing.
func waitText(wait fsm.RouteWait) string {
	node, link := shown(wait.NodeID), shown(wait.LinkID)
	switch wait.Reason {
	case slimcppb.WaitReason_WAIT_REASON_TURN:
		return "for their turn: groups that are nearer to the name move first"
	case slimcppb.WaitReason_WAIT_REASON_NO_CONNECTION:
		return fmt.Sprintf("for link %s: the node says that it has no such connection", link)
	case slimcppb.WaitReason_WAIT_REASON_TWO_CONNECTIONS:
		return fmt.Sprintf("until the older of two connections of link %s has ended", link)
	case slimcppb.WaitReason_WAIT_REASON_RESTORE:
		return "until all nodes have been read after a restore"
	case slimcppb.WaitReason_WAIT_REASON_OLD_ROUTE:
		return fmt.Sprintf("until node %s has deleted its old routes over link %s", node, link)
	case slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION:
		return fmt.Sprintf("until the connection of link %s has ended at node %s, which cannot delete its old routes", link, node)
	case slimcppb.WaitReason_WAIT_REASON_REPORT:
		return fmt.Sprintf("until node %s has told its siblings that it has lost link %s", node, link)
	case slimcppb.WaitReason_WAIT_REASON_UNREAD:
		return fmt.Sprintf("until a sibling's route list shows that node %s has given up its old routes", node)
	}
	return ""
}
