package channelids

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// UnpairedLimit is how long a node may announce an odd number of a channel's ids. It outlasts the audit of a
// withdrawal (protocol N8).
const UnpairedLimit = 10 * time.Second

// Count is how the ids of one name are announced.
type Count struct {
	// ByNode has how many ids each node announces, by node id.
	ByNode map[string]int
	// shared counts the ids that have several announcers.
	shared int
	// changed is when an id last gained or lost an announcer, by the state's clock.
	changed time.Time
}

// Of counts the ids of a name. The name's own id makes no difference.
func Of(view *fsm.View, name fsm.Name) Count {
	count := Count{ByNode: map[string]int{}}
	for record := range view.Instances(name) {
		if len(record.Announcers) > 1 {
			count.shared++
		}
		if record.UpdatedAt.After(count.changed) {
			count.changed = record.UpdatedAt
		}
		for _, announcer := range record.Announcers {
			count.ByNode[announcer.NodeID]++
		}
	}
	return count
}

// SharesTwo reports whether two ids each have several announcers, which is the first sign of a channel.
func (c Count) SharesTwo() bool { return c.shared >= 2 }

// Unpaired reports whether a node announces an odd number of the ids.
func (c Count) Unpaired(nodeID string) bool { return c.ByNode[nodeID]%2 == 1 }

// Paired reports whether every node announces the ids in pairs.
func (c Count) Paired() bool { return c.unpairedNodes() == 0 }

func (c Count) unpairedNodes() (nodes int) {
	for nodeID := range c.ByNode {
		if c.Unpaired(nodeID) {
			nodes++
		}
	}
	return nodes
}

// IsChannel is the verdict of a reader who has one view and remembers no other. That reader cannot know for
// how long a node has been unpaired, and allows it UnpairedLimit from the name's last change. Some node must
// have a pair even then, since a channel has a member before the next one joins.
func (c Count) IsChannel(now time.Time) bool {
	unpaired := c.unpairedNodes()
	joining := unpaired < len(c.ByNode) && now.Sub(c.changed) < UnpairedLimit
	return c.SharesTwo() && (unpaired == 0 || joining)
}
