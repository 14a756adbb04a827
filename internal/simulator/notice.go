package simulator

import (
	"slices"
	"time"

	"github.com/google/uuid"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// The controller observes its datapath.
var _ Observer = (*controller)(nil)

// LinkNegotiated implements Observer. Both ends of a link claim it, and both report it as incoming.
func (c *controller) LinkNegotiated(linkID string) {
	if c.node.loseClaims.Load() {
		return
	}
	c.sendNotice(&controllerpb.ConfigurationCommand{ConnectionsReceived: []*controllerpb.ConnectionEntry{{
		ConnectionType: remote,
		LinkId:         &linkID,
		Direction:      incoming,
	}}})
}

// NameAttached implements Observer.
func (c *controller) NameAttached(name *dataplanepb.Name) {
	c.sendNotice(&controllerpb.ConfigurationCommand{RoutesToSet: []*controllerpb.Route{{Name: name}}})
}

// NameDetached implements Observer. A node that withdraws a name forgets the subscription ids of all
// its routes of that name. So a member that leaves a channel makes the routes to the other members
// undeletable, unless they are pinned.
func (c *controller) NameDetached(name *dataplanepb.Name) {
	c.mu.Lock()
	c.untrackName(name)
	c.mu.Unlock()
	c.sendNotice(&controllerpb.ConfigurationCommand{RoutesToDelete: []*controllerpb.Route{{Name: name}}})
}

// ConnectionLost implements Observer. The protocol has no message for a lost link. Instead a node
// withdraws each name that was routed over the link, even one that it announces itself. It also forgets
// the subscription ids of that name's routes over all other connections.
func (c *controller) ConnectionLost(names []*dataplanepb.Name) {
	if late := c.node.withdrawalDelays.Load(); late != nil && *late != (Lateness{}) {
		c.withdrawLate(names, *late)
		return
	}
	c.mu.Lock()
	for i := 0; i < len(names) && len(c.trackedRoutes) > 0; i++ {
		c.untrackName(names[i])
	}
	if !c.hasNoticeStream() {
		names = names[max(0, len(names)-maxQueuedNotices):] // the queue would drop the earlier names anyway
	}
	c.mu.Unlock()
	for _, name := range names {
		c.NameDetached(name)
	}
}

// sendNotice sends a notice (a claim, an announcement or a withdrawal) to every control plane, without
// blocking. A notice that no stream accepts is queued, and a full queue drops its oldest notice. A node
// that retries keeps its notices in order. In any other, the queue waits for the next registration.
func (c *controller) sendNotice(command *controllerpb.ConfigurationCommand) {
	message := commandMessage(command)
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.retries() && c.offerNotice(message) {
		return
	}
	if len(c.queuedNotices) == maxQueuedNotices {
		c.queuedNotices = c.queuedNotices[1:]
	}
	c.queuedNotices = append(c.queuedNotices, message)
	if c.retries() {
		c.drainNotices()
	}
}

// offerNotice reports whether some stream has taken a notice. c.mu is held.
func (c *controller) offerNotice(message *controllerpb.ControlMessage) (taken bool) {
	for _, ch := range c.clients {
		if ch.takesNotices && ch.stream.trySend(message) {
			taken = true
		}
	}
	return taken
}

// hasNoticeStream reports whether a stream could carry notices. c.mu is held.
func (c *controller) hasNoticeStream() bool {
	return slices.ContainsFunc(c.clients, func(ch *controlClient) bool { return ch.takesNotices })
}

// drainNotices sends queued notices until the streams are full, and the rest later. c.mu is held.
func (c *controller) drainNotices() {
	for len(c.queuedNotices) > 0 && c.offerNotice(c.queuedNotices[0]) {
		c.queuedNotices = c.queuedNotices[1:]
	}
	if len(c.queuedNotices) == 0 || !c.hasNoticeStream() || c.isDrainScheduled {
		return
	}
	c.isDrainScheduled = true
	time.AfterFunc(noticeRetryInterval, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.isDrainScheduled = false
		c.drainNotices()
	})
}

// releaseNotices sends the notices that a node which retries has queued until its registration
// succeeded, and lets the stream carry further ones.
func (ch *controlClient) releaseNotices(s *controlStream) {
	c := ch.controller
	c.mu.Lock()
	queued := c.queuedNotices
	c.queuedNotices = nil
	c.mu.Unlock()
	for _, message := range queued {
		s.send(message)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	ch.takesNotices = true
	c.drainNotices()
}

func (c *controller) clearQueuedNotices() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queuedNotices = nil
}

func commandMessage(command *controllerpb.ConfigurationCommand) *controllerpb.ControlMessage {
	return &controllerpb.ControlMessage{
		MessageId: uuid.NewString(),
		Payload:   &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: command},
	}
}
