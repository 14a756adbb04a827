package release

import (
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
)

// A node never sends a message back to where it came from. So a group must not switch to a neighbour
// that still routes the name through it. When paths change although the old ones work, the groups'
// moves are staggered by their distance from the announcer, the nearest first (protocol C4). This is
// the order of RFC 6976 for a link that comes up, implemented with timers.

const (
	// hopDelay is how long a group has to move its routes to a new path before the next group, one hop
	// further from the announcer, does. A gateway that has just dialled needs a few round trips first.
	hopDelay = time.Second
	// maxHops is the number of links in the longest path.
	maxHops = 5
	// channelSetDelay is the time that all nodes have to delete a channel's old routes before any sets
	// a new one. A channel message takes every route, so it would circle in a mix of two trees.
	channelSetDelay = 200 * time.Millisecond
)

// MoveClock remembers when the paths between groups last changed, so that groups can move their routes
// one after the other.
type MoveClock struct {
	mu sync.Mutex
	// firstChangeAt and lastChangeAt are the start and end of the present series of path changes.
	// Routes are delayed from the last change, but the first one bounds that, so that a series that
	// does not end cannot delay them for ever.
	firstChangeAt, lastChangeAt time.Time
	lastChangeIndex             uint64 // the log index of the view after the last change of paths
	// lastFailureAt is when paths last changed because a link or a hub on them was lost.
	lastFailureAt time.Time
	// leaderSince is when this leader first saw the state.
	leaderSince time.Time
}

// Follow records the path changes in a batch of state changes.
func (c *MoveClock) Follow(changes fsm.Changes, view *fsm.View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.leaderSince.IsZero() {
		c.leaderSince = now
	}
	if !changes.Trees {
		return
	}
	if now.Sub(c.lastChangeAt) > maxHops*hopDelay {
		c.firstChangeAt = now
	}
	for _, id := range changes.Nodes {
		if node, ok := view.Node(id); ok && node.Aside.State == fsm.Unreachable && node.Aside.Index > c.lastChangeIndex {
			c.lastFailureAt = now
		}
	}
	c.lastChangeAt, c.lastChangeIndex = now, view.Index()
	for _, change := range changes.Links {
		link, _ := view.Link(change.LinkID)
		if isUsableForPaths(change.Before) && !isUsableForPaths(link) {
			c.lastFailureAt = now
		}
	}
}

func isUsableForPaths(link *fsm.Link) bool { return link != nil && link.Live() && !link.Avoided }

// Stagger is a snapshot of a MoveClock. It determines how long each group waits before it moves its
// routes to new paths.
type Stagger struct {
	sincePathChange time.Duration
	PathChangeIndex uint64 // the log index of the view after the last change of paths
	sinceElection   time.Duration
	// Active is true while groups move their routes one after the other. It is false after a link or a
	// hub has failed, when a delay would only lose messages.
	Active bool
}

// Stagger returns a snapshot of the clock.
func (c *MoveClock) Stagger() Stagger {
	c.mu.Lock()
	defer c.mu.Unlock()
	elapsed := max(time.Since(c.lastChangeAt), time.Since(c.firstChangeAt.Add(2*maxHops*hopDelay)))
	active := elapsed < maxHops*hopDelay && time.Since(c.lastFailureAt) > maxHops*hopDelay
	return Stagger{sincePathChange: elapsed, PathChangeIndex: c.lastChangeIndex, sinceElection: time.Since(c.leaderSince), Active: active}
}

// moveDelay returns how long a node of a group waits before it moves a class of names to their new
// path: one hopDelay for each group between it and the announcer. If sets is false, the node only
// deletes its old route, and waits one more hopDelay in which its sibling sets the new one.
func (t Stagger) moveDelay(view *fsm.View, group string, class fsm.Class, sets bool) time.Duration {
	groups := class.Groups()
	if len(groups) != 1 {
		return 0
	}
	ahead := len(view.Paths(class).Path(group, groups[0])) - 1
	if sets {
		ahead--
	}
	return time.Duration(min(ahead, maxHops))*hopDelay - t.sincePathChange
}

// channelDelay returns how long a channel's new routes wait after a change of paths, so that all nodes
// delete the old ones first. It is 0 for other names.
func (t Stagger) channelDelay(record *fsm.NameRecord) time.Duration {
	if t.sincePathChange >= channelSetDelay || !desired.InSeveralGroups(record) {
		return 0
	}
	return channelSetDelay - t.sincePathChange
}
