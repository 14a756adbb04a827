package release

import (
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
)

// A node never sends a message back to where it came from. So a group must not turn to a
// neighbour that still routes the name through it. When paths change although the old ones work,
// groups take turns by their distance from the announcer, the nearest first (protocol C4). This
// is the order of RFC 6976 for a link that comes up, by timers.

const (
	// turnLength is the time that a group has to move its routes: a gateway that has just dialled
	// needs a few round trips first.
	turnLength = time.Second
	// maxTurns is as many as the longest path has links.
	maxTurns = 5
	// channelTurn is the time that all nodes have to delete a channel's old routes before any sets
	// a new one. A channel message takes every route, so it would circle in a mix of two trees.
	channelTurn = 200 * time.Millisecond
)

// MoveClock remembers when paths last changed.
type MoveClock struct {
	mu sync.Mutex
	// first and last are the times of a run of changes. Turns count from the last one, but a
	// run that does not end must not hold routes back for ever.
	first, last time.Time
	index       uint64 // of the view after the last change
	// failed is when paths last changed because a link or a hub on them was lost.
	failed time.Time
	// began is when this leader first saw the state.
	began time.Time
}

// Follow takes a batch of changes into account.
func (c *MoveClock) Follow(changes fsm.Changes, view *fsm.View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.began.IsZero() {
		c.began = now
	}
	if !changes.Trees {
		return
	}
	if now.Sub(c.last) > maxTurns*turnLength {
		c.first = now
	}
	for _, id := range changes.Nodes {
		if node, ok := view.Node(id); ok && node.Aside.State == fsm.Unreachable && node.Aside.Index > c.index {
			c.failed = now
		}
	}
	c.last, c.index = now, view.Index()
	for _, change := range changes.Links {
		link, _ := view.Link(change.LinkID)
		if isOnPaths(change.Before) && !isOnPaths(link) {
			c.failed = now
		}
	}
}

func isOnPaths(link *fsm.Link) bool { return link != nil && link.Live() && !link.Avoided }

// Turns says how long routes wait, at one moment.
type Turns struct {
	elapsed time.Duration // It counts from the last change of paths.
	Index   uint64        // It is that of the same change.
	led     time.Duration // It counts from the start of this leadership.
	// Planned says that turns are being taken, and no messages are lost meanwhile.
	Planned bool
}

// Turns returns those of this moment.
func (c *MoveClock) Turns() Turns {
	c.mu.Lock()
	defer c.mu.Unlock()
	elapsed := max(time.Since(c.last), time.Since(c.first.Add(2*maxTurns*turnLength)))
	planned := elapsed < maxTurns*turnLength && time.Since(c.failed) > maxTurns*turnLength
	return Turns{elapsed: elapsed, Index: c.index, led: time.Since(c.began), Planned: planned}
}

// ofMove returns the wait until a node of a group may move the names of a class. A node that sets no route
// itself gives its sibling one turn to do so.
func (t Turns) ofMove(view *fsm.View, group string, class fsm.Class, sets bool) time.Duration {
	groups := class.Groups()
	if len(groups) != 1 {
		return 0
	}
	ahead := len(view.Paths(class).Path(group, groups[0])) - 1
	if sets {
		ahead--
	}
	return time.Duration(min(ahead, maxTurns))*turnLength - t.elapsed
}

// ofChannel returns the wait until a name may get a route, if it is a channel.
func (t Turns) ofChannel(record *fsm.NameRecord) time.Duration {
	if t.elapsed >= channelTurn || !desired.InSeveralGroups(record) {
		return 0
	}
	return channelTurn - t.elapsed
}
