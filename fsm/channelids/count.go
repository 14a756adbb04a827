package channelids

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// UnpairedTimeout is how long a node may announce an odd number of a channel's ids before the name
// stops counting as a channel. It is longer than the leader takes to check a withdrawal against the
// node's route list (protocol N8).
const UnpairedTimeout = 10 * time.Second

// Count summarises which nodes announce the instance ids of one name.
type Count struct {
	// IDsByNode is the number of ids that each node announces, by node id.
	IDsByNode map[string]int
	// sharedIDCount counts the ids that have several announcers.
	sharedIDCount int
	// changedAt is when an id last gained or lost an announcer, by the state's clock.
	changedAt time.Time
}

// CountOf counts the announced instance ids of a name. It ignores the instance id in name itself.
func CountOf(view *fsm.View, name fsm.Name) Count {
	count := Count{IDsByNode: map[string]int{}}
	for record := range view.Instances(name) {
		if len(record.Announcers) > 1 {
			count.sharedIDCount++
		}
		if record.UpdatedAt.After(count.changedAt) {
			count.changedAt = record.UpdatedAt
		}
		for _, announcer := range record.Announcers {
			count.IDsByNode[announcer.NodeID]++
		}
	}
	return count
}

// HasTwoSharedIDs reports whether two ids each have several announcers, which is the first sign of a channel.
func (c Count) HasTwoSharedIDs() bool { return c.sharedIDCount >= 2 }

// HasOddIDCount reports whether a node announces an odd number of the name's instance ids.
func (c Count) HasOddIDCount(nodeID string) bool { return c.IDsByNode[nodeID]%2 == 1 }

// AllIDsPaired reports whether every node announces an even number of the name's instance ids, as the
// members of a channel do.
func (c Count) AllIDsPaired() bool { return c.nodesWithOddIDCount() == 0 }

func (c Count) nodesWithOddIDCount() (nodes int) {
	for nodeID := range c.IDsByNode {
		if c.HasOddIDCount(nodeID) {
			nodes++
		}
	}
	return nodes
}

// IsChannel reports whether the name is a channel, for a caller that has only one view and no history.
// Such a caller cannot know how long a node has had an odd number of ids, so odd numbers are accepted
// for UnpairedTimeout after the name's last change. Even then some node must have a pair of ids, since
// a channel has a member before the next one joins.
func (c Count) IsChannel(now time.Time) bool {
	unpaired := c.nodesWithOddIDCount()
	joining := unpaired < len(c.IDsByNode) && now.Sub(c.changedAt) < UnpairedTimeout
	return c.HasTwoSharedIDs() && (unpaired == 0 || joining)
}
