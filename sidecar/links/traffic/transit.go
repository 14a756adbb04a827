package traffic

import (
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
	"github.com/slim-cp/slim-cp/sidecar/links/outbox"
)

// A stopping hub waits for the messages that are in transit through it, but not for those of its own
// applications, which never cease (protocol B2). Only the names distinguish the two.

// headBytes is how much of a message's beginning is kept. It contains the source and the destination,
// unless those are very long.
const headBytes = 512

// Services is a set of names without their instance ids, each as the hashes of its three components.
type Services = map[[3]uint64]bool

// Transit describes the traffic on a neighbour's connections, in both directions, that only passes
// through the node between other groups.
type Transit struct {
	// Bytes counts the bytes of the messages relayed between other groups, while Meter.Transit has
	// switched counting on.
	Bytes uint64
	// HasQueuedMessages is true if a message between other groups has passed only in part, or if the
	// last message was such a message and the connection has backpressure.
	HasQueuedMessages bool
	// Outbox is what waits for the neighbour, whoever has sent it.
	Outbox outbox.State
}

// Transit returns, for each connected neighbour, the traffic that the node relays between other groups.
// own has the node's own names: from this call on, the messages that neither come from nor go to one of
// them are counted. A nil own stops the counting.
func (m *Meter) Transit(own Services) map[string]Transit {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := map[string]Transit{}
	for group, n := range m.neighbours {
		for _, c := range n.conns {
			all[group] = c.addTransit(all[group], own)
		}
	}
	return all
}

func (c *conn) addTransit(sum Transit, own Services) Transit {
	c.mu.Lock()
	defer c.mu.Unlock()
	sum.Outbox.Add(c.outboxState())
	e := c.tracker
	e.ownServices = own
	for _, s := range e.streams {
		for _, dir := range []direction{received, sent} {
			h := &s.halves[dir]
			isBackpressured := h.boundaries.InMessage() || e.isLowOnCredit(dir) || dir == sent && c.writing.Load()
			sum.Bytes, sum.HasQueuedMessages = sum.Bytes+h.transitBytes, sum.HasQueuedMessages || isBackpressured && isTransit(h.messageStart, own)
		}
	}
	return sum
}

// isTransit reports whether a message is only relayed by the node: neither its source nor its
// destination is in own. head is the message's beginning.
func isTransit(head []byte, own Services) bool {
	if own == nil {
		return false
	}
	isForeign := func(encoded messages.EncodedName) bool {
		name, ok := encoded.Decode()
		return ok && !own[name.Hashes]
	}
	source, destination, ok := messages.NamesAtStart(head)
	return ok && isForeign(source) && isForeign(destination)
}
