package release

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// handoverPause is the least time between two looks at the other gateway. The feed does not tell of confirmations.
const handoverPause = 50 * time.Millisecond

// handover returns the wait before one of a site's two gateways deletes the working routes of names that move to
// the other (protocol B6). A turn alone is too short for that on a slow line, or with thousands of names. And there
// are no turns for some seconds after a link has ended, as when a hub returns at once.
func (n Node) handover(view *fsm.View, turns Turns) Wait {
	elapsed := min(turns.elapsed, turns.led) // The leader before may have begun the handover.
	links, isSite := view.HubLinks(n.Group)
	if !isSite || links[0].SourceNode == links[1].SourceNode || elapsed >= KeepaliveLimit {
		return Wait{}
	}
	own, other := links[0], links[1]
	if own.SourceNode != n.ID {
		own, other = other, own
	}
	if hub, ok := view.Node(own.DestNode); !ok || hub.Aside.State == fsm.Unreachable {
		return Wait{} // The old routes lead nowhere, and the node would prefer them to its sibling's.
	}
	// If names move both ways at once, each of the two would wait for the other.
	sibling, ok := view.Node(other.SourceNode)
	if !ok || !sibling.Connected() || sibling.Wait.NodeID == n.ID || view.FollowsPaths(sibling) {
		return Wait{}
	}
	pause := max(handoverPause, elapsed/4) // Each look compares all names.
	cause := fsm.RouteWait{Reason: slimcppb.WaitReason_WAIT_REASON_TURN, NodeID: sibling.ID}
	return Wait{cause, min(pause, KeepaliveLimit-elapsed)}
}
