package channels

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/channelids"
)

// A channel whose members are all at one node has one announcer, so the registry does not know it. But it leaves dead
// routes at the node's peers (protocol E20), and these must raise no alarm while only channels use the name.
//
// Each member of a channel announces two instance ids. So such a channel shows when a node that has
// announced two ids more than once each withdraws them together. That is weaker evidence than two
// announcers, since an application or a node that reconnects repeats announcements too. So it counts
// only for those very ids, and decides nothing about routes or links.

// recordOneNodeChannels finds, among withdrawals, the channels that had several members at one node,
// and records their ids. It relies on the state keeping a repeated announcement until the node's route
// list has verified the withdrawal (protocol N7). r.mu is held.
func (r *Registry) recordOneNodeChannels(withdrawals []fsm.NodeName, view *fsm.View) {
	for _, withdrawn := range withdrawals {
		record, ok := view.NameRecord(withdrawn.Name)
		if !ok || !withdrawsAfterReannouncing(withdrawn.NodeID, record) || r.oneNodeChannels.has(withdrawn.Name) {
			continue
		}
		for other := range view.Instances(withdrawn.Name) {
			if other.Name != withdrawn.Name && withdrawsAfterReannouncing(withdrawn.NodeID, other) {
				r.oneNodeChannels.add(withdrawn.Name)
				r.oneNodeChannels.add(other.Name)
			}
		}
	}
}

// withdrawsAfterReannouncing reports whether a node has just withdrawn a name that it may have
// announced more than once. A replayed announcement counts too, since two announcements that reach the
// log together look like one replay.
func withdrawsAfterReannouncing(nodeID string, record *fsm.NameRecord) bool {
	return slices.ContainsFunc(record.Announcers, func(a fsm.Announcer) bool {
		return a.NodeID == nodeID && (a.Repeated || a.Replayed) && a.UnverifiedAt > 0
	})
}

// IsOneNodeChannel reports whether a name belongs to a channel that has had several members at one
// node. A member announces two instance ids. So the result is false while a node announces an odd
// number of them, since one is then an ordinary service's.
func (r *Registry) IsOneNodeChannel(view *fsm.View, name fsm.Name) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.oneNodeChannels.has(name) && channelids.CountOf(view, name).AllIDsPaired()
}
