package simulator

import (
	"slices"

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
	if !slices.ContainsFunc(c.clients, func(ch *controlClient) bool { return ch.stream != nil }) {
		names = names[max(0, len(names)-maxQueuedNotices):] // the queue would drop the earlier names anyway
	}
	c.mu.Unlock()
	for _, name := range names {
		c.NameDetached(name)
	}
}

// sendNotice sends a notice (a claim, an announcement or a withdrawal) to every control plane, without
// blocking. A notice that no stream accepts is queued until the next registration. A full queue drops
// its oldest notice.
func (c *controller) sendNotice(command *controllerpb.ConfigurationCommand) {
	message := commandMessage(command)
	c.mu.Lock()
	defer c.mu.Unlock()
	taken := false
	for _, ch := range c.clients {
		if ch.stream != nil && ch.stream.trySend(message) {
			taken = true
		}
	}
	if taken {
		return
	}
	if len(c.queuedNotices) == maxQueuedNotices {
		c.queuedNotices = c.queuedNotices[1:]
	}
	c.queuedNotices = append(c.queuedNotices, message)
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
