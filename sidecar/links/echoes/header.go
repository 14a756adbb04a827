package echoes

import (
	"hash/maphash"
	"math"

	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

// maxSequenceID is the last id of a member's numbered messages, after which it goes on with 0. A message
// to a single member (publish_to) has a random id above it.
const maxSequenceID = math.MaxUint32 / 2

// header has what the filter needs of a channel's message. The names are hashed.
type header struct {
	kind                      messages.Type
	sessionID, messageID, ttl uint32
	source, destination       uint64
}

// isNumbered reports whether the message is data for all members, or a retry of such data for one.
func (h *header) isNumbered() bool { return h.kind == messages.Data && h.messageID <= maxSequenceID }

// admitsMember reports whether the message is part of a member's joining.
func (h *header) admitsMember() bool {
	switch h.kind {
	case messages.JoinRequest, messages.JoinReply, messages.GroupUpdate, messages.GroupWelcome, messages.RejoinRequest:
		return true
	}
	return false
}

// showsSender reports whether the message is one of those that tell on which side its sender is. Other
// commands do not, since a late one can return to its sender, and has no number to recognize it by.
func (h *header) showsSender() bool {
	return h.kind == messages.Data || h.kind == messages.DataAck || h.kind == messages.Heartbeat
}

// isAfter reports whether one id of a member's sequence is later than another, as SLIM's receiver
// decides it: if it is ahead by less than half of all ids.
func isAfter(id, other uint32) bool {
	ahead := (id - other) & maxSequenceID
	return ahead != 0 && ahead <= maxSequenceID/2
}

// headerOf returns what the filter needs of a publication. ok is true only for a channel's message with
// both names. Each name is hashed by the part that nodes route by, which includes the instance's id.
func headerOf(p *messages.Publication, seed maphash.Seed) (h header, ok bool) {
	if !p.InChannel {
		return h, false
	}
	routing, ok := p.Routing()
	source, destination := routing.Source.RoutedPart(), routing.Destination.RoutedPart()
	return header{
		kind: p.Type, sessionID: p.SessionID, messageID: p.MessageID, ttl: routing.TTL,
		source: maphash.Bytes(seed, source), destination: maphash.Bytes(seed, destination),
	}, ok && source != nil && destination != nil
}
