package echoes

import (
	"hash/maphash"
	"maps"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

const (
	// memory is how long a message counts as evidence of where its sender is. It exceeds the 20 s that a
	// member can be silent between heartbeats, and the pause after which a keepalive ends a link.
	memory = 30 * time.Second
	// maxMembers bounds the members that are remembered for one link, on both of its sides.
	maxMembers = 4096
)

// An application sends with a TTL of 8, and each node that gets the message over a connection takes 1 off.
const (
	// ttlFromGateway is the TTL on a link of a message whose sender is connected to the neighbour's node.
	ttlFromGateway = 7
	// ttlFromPeer is that TTL if the sender is connected to a peer of that node. But a sender at the next
	// site beyond the neighbour gives it too.
	ttlFromPeer = 6
	// minDetourHops is how many more nodes an echo has passed than its sender's messages on that link: at
	// least the former hub's, and this one.
	minDetourHops = 2
)

// Filter recognizes the echoes that would go out over one link. It is safe for concurrent use, and
// allocates only for a member that it does not know yet. Create it with NewFilter.
type Filter struct {
	// seed seeds the hashes of names. It is random, so that nobody can choose names whose hashes collide.
	seed maphash.Seed
	// began is the origin of all times in the filter, which are kept as durations to save memory.
	began time.Time

	mu sync.Mutex
	// channels is keyed by the session id, which all members of a channel share.
	channels    map[uint32]*channel
	memberCount int
	nextSweep   time.Duration
	// overflowUntil is when a member that did not fit would have been forgotten. Nothing is dropped until
	// then, since the missing record might have spoken against it.
	overflowUntil time.Duration
}

type channel struct {
	// members is keyed by the hash of a member's name.
	members map[uint64]*member
	// admissions counts the messages that admit a member. After one, any member may be back at another
	// site, and count from 1 again.
	admissions uint32
	// hasRetries is true once an acknowledgement has passed.
	hasRetries bool
}

// member is what the link has shown of a channel's member.
type member struct {
	// knownUntil is when the member is forgotten, unless another of its messages passes.
	knownUntil time.Duration
	// servedUntil is in the future if the neighbour has lately got the member's messages over this link.
	// The member is then not at the neighbour's site, whatever else the link brings.
	servedUntil time.Duration
	// nearUntil is in the future if the link has lately brought the member's data with at least ttlFromPeer.
	// latestID is then the highest id of that data, and ttl and admissions are from its last arrival.
	nearUntil                 time.Duration
	latestID, ttl, admissions uint32
}

// NewFilter returns the Filter for a new link.
func NewFilter() *Filter {
	return &Filter{seed: maphash.MakeSeed(), began: time.Now(), channels: map[uint32]*channel{}}
}

// ObserveIncoming records a message from the neighbour.
func (f *Filter) ObserveIncoming(p *messages.Publication) {
	h, ok := headerOf(p, f.seed)
	if !ok {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Since(f.began)
	c, sender := f.record(&h, now)
	if sender == nil || !h.isNumbered() || h.ttl < ttlFromPeer {
		return
	}
	if !c.isNear(sender, now) || isAfter(h.messageID, sender.latestID) {
		sender.latestID = h.messageID
	}
	sender.nearUntil, sender.ttl, sender.admissions = now+memory, h.ttl, c.admissions
}

// IsEcho reports whether a message for the neighbour is data that the neighbour's site has sent itself.
// Otherwise it records that the message passes. A message may be given twice.
func (f *Filter) IsEcho(p *messages.Publication) bool {
	h, ok := headerOf(p, f.seed)
	if !ok {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Since(f.began)
	c, sender := f.record(&h, now)
	if sender == nil {
		return false
	}
	isReturning := c.isAtNeighbour(sender, now) && uint64(h.ttl)+minDetourHops <= uint64(sender.ttl)
	if isReturning && h.kind == messages.Heartbeat {
		return false // A heartbeat's echo does no harm, and does not show that its sender is on this side.
	}
	// A retry differs from the first copy only in its destination, which is a member instead of the channel.
	isForChannel := h.isNumbered() && c.members[h.destination] == nil
	if isReturning && isForChannel && !isAfter(h.messageID, sender.latestID) {
		return now >= f.overflowUntil
	}
	sender.servedUntil = now + memory
	return false
}

func (c *channel) isNear(m *member, now time.Duration) bool {
	return now < m.nearUntil && m.admissions == c.admissions
}

// isAtNeighbour reports whether a member counts as one of the neighbour's site. With ttlFromPeer it may
// also be beyond that site, which could then lack a message. So that TTL suffices only in a channel with
// retries, where the sender repeats a message for each member that lacks it.
func (c *channel) isAtNeighbour(m *member, now time.Duration) bool {
	return c.isNear(m, now) && now >= m.servedUntil && (m.ttl >= ttlFromGateway || c.hasRetries)
}

// record notes what a message shows in either direction, and returns its channel and its sender. The
// sender is nil if the message does not show where it is, or if there is no room for it.
func (f *Filter) record(h *header, now time.Duration) (*channel, *member) {
	if now >= f.nextSweep {
		f.sweep(now)
	}
	c := f.channels[h.sessionID]
	if c != nil && h.admitsMember() {
		c.admissions++
	}
	if !h.showsSender() {
		return nil, nil
	}
	if c == nil || c.members[h.source] == nil {
		if f.memberCount == maxMembers {
			f.overflowUntil = now + memory
			return nil, nil
		}
		c = f.addMember(h)
	}
	sender := c.members[h.source]
	sender.knownUntil = now + memory
	c.hasRetries = c.hasRetries || h.kind == messages.DataAck
	return c, sender
}

// addMember adds the sender of a message to its channel, and returns that channel.
func (f *Filter) addMember(h *header) *channel {
	c := f.channels[h.sessionID]
	if c == nil {
		c = &channel{members: map[uint64]*member{}}
		f.channels[h.sessionID] = c
	}
	c.members[h.source] = &member{}
	f.memberCount++
	return c
}

// sweep forgets the silent members, and the channels that have no others.
func (f *Filter) sweep(now time.Duration) {
	f.nextSweep, f.memberCount = now+memory, 0
	for id, c := range f.channels {
		before := len(c.members)
		maps.DeleteFunc(c.members, func(_ uint64, m *member) bool { return now >= m.knownUntil })
		f.memberCount += len(c.members)
		if len(c.members) == 0 {
			delete(f.channels, id)
		} else if len(c.members) < before {
			c.members = maps.Collect(maps.All(c.members)) // A Go map keeps the memory of its deleted entries.
		}
	}
}
