package channels

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/channelids"
)

// A channel whose members are all at one node has one announcer, so the registry does not know it. But it leaves dead
// routes at the node's peers (protocol E20), and these must raise no alarm while only channels use the name.
//
// What shows such a channel is that the node has announced two ids more than once each, and withdraws them together.
// That is weaker evidence than two announcers, since an application or a node that reconnects repeats announcements too.
// So it counts only for those very ids, and decides nothing about routes or links.

// followWithdrawals records the ids of the channels that one of a node's several members has left. The state keeps a
// repeated announcement until the leader has audited its withdrawal (protocol N7). r.mu is held.
func (r *Registry) followWithdrawals(withdrawals []fsm.NodeName, view *fsm.View) {
	for _, withdrawn := range withdrawals {
		record, ok := view.NameRecord(withdrawn.Name)
		if !ok || !withdrawsRepeated(withdrawn.NodeID, record) || r.onOneNode.has(withdrawn.Name) {
			continue
		}
		for other := range view.Instances(withdrawn.Name) {
			if other.Name != withdrawn.Name && withdrawsRepeated(withdrawn.NodeID, other) {
				r.onOneNode.add(withdrawn.Name)
				r.onOneNode.add(other.Name)
			}
		}
	}
}

// withdrawsRepeated reports whether a node may have announced an id more than once, and has just withdrawn it.
// Two announcements that reach the log together count as one replay.
func withdrawsRepeated(nodeID string, record *fsm.NameRecord) bool {
	return slices.ContainsFunc(record.Announcers, func(a fsm.Announcer) bool {
		return a.NodeID == nodeID && (a.Repeated || a.Replayed) && a.DoubtedAt > 0
	})
}

// KnowsOnOneNode reports whether an id is that of a channel which has had several members at one node. It is false
// while a node announces an odd number of the name's ids, since one of them is then a service's.
func (r *Registry) KnowsOnOneNode(view *fsm.View, name fsm.Name) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.onOneNode.has(name) && channelids.Of(view, name).Paired()
}
