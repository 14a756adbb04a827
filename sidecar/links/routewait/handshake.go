package routewait

import (
	"cmp"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

// defaultRetryInterval is the time between the retries of a moderator whose session has no timer settings.
const defaultRetryInterval = time.Second

// handshake is a parsed message that begins or restores a session, answers one that does, or closes a channel.
type handshake struct {
	kind                 messages.Type
	sessionID, messageID uint32
	source, destination  fsm.Name

	// channel and retryInterval are set only for a join request. channel is the name for the channel's
	// control messages, the last name that a joining member announces.
	channel       fsm.Name
	retryInterval time.Duration
}

// handshakeOf returns the handshake that a whole publication is. ok is true only for a message that sets
// up a session or closes a channel. The join request of a point-to-point session is excluded.
func handshakeOf(p *messages.Publication) (h handshake, ok bool) {
	h = handshake{kind: p.Type, sessionID: p.SessionID, messageID: p.MessageID}
	switch p.Type {
	case messages.DiscoveryRequest, messages.DiscoveryReply, messages.JoinReply, messages.GroupAck, messages.MemberState:
	case messages.GroupClose:
		if !p.InChannel {
			return h, false
		}
	case messages.JoinRequest:
		join := p.Join()
		if h.channel, ok = join.Control.Parse(); !ok {
			return h, false
		}
		h.retryInterval = cmp.Or(join.RetryInterval, defaultRetryInterval)
	default:
		return h, false
	}
	routing, ok := p.Routing()
	source, hasSource := routing.Source.Parse()
	destination, hasDestination := routing.Destination.Parse()
	h.source, h.destination = source, destination
	return h, ok && hasSource && hasDestination
}
