package release

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// handoverPollInterval is the least time between two checks whether a site's other gateway has set its
// routes. That must be polled, since the change feed does not report it.
const handoverPollInterval = 50 * time.Millisecond

// handoverWait returns how long one of a site's two gateways keeps the working routes of names that
// move to the other gateway, so that the other can set its routes first (protocol B6). The fixed delay
// of staggered moves is not enough. It is too short on a slow network or with thousands of names, and
// is off for some seconds after a link has ended, as when a hub returns at once.
func (n Node) handoverWait(view *fsm.View, stagger Stagger) Wait {
	elapsed := min(stagger.sincePathChange, stagger.sinceElection) // Count from the election too, since the previous leader may have begun the handover.
	links, isSite := view.HubLinks(n.Group)
	if !isSite || links[0].SourceNode == links[1].SourceNode || elapsed >= KeepaliveTimeout {
		return Wait{}
	}
	own, other := links[0], links[1]
	if own.SourceNode != n.ID {
		own, other = other, own
	}
	if hub, ok := view.Node(own.DestNode); !ok || hub.Aside.State == fsm.Unreachable {
		return Wait{} // Do not wait if this node's hub is unreachable: the old routes lead nowhere, and the node would prefer them to its sibling's.
	}
	// Do not wait for a sibling that waits for this node: if names move in both directions, the two
	// would deadlock.
	sibling, ok := view.Node(other.SourceNode)
	if !ok || !sibling.Connected() || sibling.Wait.NodeID == n.ID || view.FollowsPaths(sibling) {
		return Wait{}
	}
	delay := max(handoverPollInterval, elapsed/4) // The interval grows, since each poll compares all names.
	cause := fsm.RouteWait{Reason: slimcppb.WaitReason_WAIT_REASON_TURN, NodeID: sibling.ID}
	return Wait{cause, min(delay, KeepaliveTimeout-elapsed)}
}
