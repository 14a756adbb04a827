package routewait

import (
	"hash/maphash"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

// An application that restores a session after its restart sends no discovery request. Its first
// message may be data, or any command, and the reply needs the route of the application's name. So each
// message that needs a reply waits while its sender is getting its first routes. The sender's later
// messages queue behind it, since a session without retries does not put them in order again.
//
// A running session must not wait, not even while its routes move to another hub. So this wait is
// narrower than that of a discovery request: the node must have been without a route for the sender,
// and the sender must have been silent on the link.

const (
	// minSilence is how long a sender must have sent nothing over a link before its next message can
	// wait. It is shorter than a restart, and than the round trip to the leader that deletes a route.
	minSilence = 100 * time.Millisecond
	// recentSenderSlots is the size of recentSenders.
	recentSenderSlots = 256
)

// recentSenders has the senders whose messages have lately passed in one direction of a link. It lets
// a busy session pass without a lock, and without the cost of decoding its sender's name. A sender
// displaces any other whose hash has the same slot.
type recentSenders [recentSenderSlots]struct {
	hash     uint64
	passedAt time.Duration
}

// sessionMessage is a message that needs a reply, and may be the first of a restored session.
type sessionMessage struct {
	id     sessionMessageID
	source messages.EncodedName
	// sourceHash is the key in recentSenders.
	sourceHash uint64
}

// sessionMessageID is the same for a message and its retries.
type sessionMessageID struct {
	kind                 messages.Type
	sessionID, messageID uint32
}

// mayBeRestored reports whether a publication needs a reply, and comes from a sender that has been
// silent. A sidecar's ping has no session id, and never waits: it would measure the wait. The caller
// holds c.mu.
func (c *conn) mayBeRestored(p *messages.Publication) (m sessionMessage, ok bool) {
	if !p.Type.NeedsReplyInSession() || p.SessionID == 0 {
		return m, false
	}
	routing, ok := p.Routing()
	if !ok {
		return m, false
	}
	m = sessionMessage{
		id:     sessionMessageID{kind: p.Type, sessionID: p.SessionID, messageID: p.MessageID},
		source: routing.Source, sourceHash: maphash.Bytes(c.stage.seed, routing.Source),
	}
	slot := &c.recentSenders[m.sourceHash%recentSenderSlots]
	if slot.hash != m.sourceHash || c.writeBeganAt-slot.passedAt >= minSilence {
		return m, true
	}
	slot.passedAt = c.writeBeganAt
	return m, false
}

// delayIfRestored reports whether it has kept a copy of a message to forward later. message is nil if
// it is too long to wait. The caller holds c.mu.
func (c *conn) delayIfRestored(p *messages.Publication, message []byte) bool {
	m, ok := c.mayBeRestored(p)
	if !ok {
		return false
	}
	if source, ok := m.source.Parse(); ok && c.stage.delayRestored(c, source, m.id, message) {
		return true
	}
	c.reinsertReleased() // The sender's earlier messages must go first.
	slot := &c.recentSenders[m.sourceHash%recentSenderSlots]
	slot.hash, slot.passedAt = m.sourceHash, c.writeBeganAt
	return false
}

// delayRestored begins the wait of a sender's messages on a link, or adds a message to it. A retry of
// the first message ends the wait, and so does a message that does not fit.
func (s *Delayer) delayRestored(c *conn, source fsm.Name, id sessionMessageID, message []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := exchangeKey{sender: member{name: s.hash(source)}, link: c, isRestored: true}
	switch w := s.delayedMessages[key]; {
	case w == nil || w.message == nil:
		if message == nil || !s.isActive() || !s.isGettingFirstRoutes(source, c.isFromNode) {
			return false
		}
		w = &delayedMessage{key: key, conn: c, message: message, firstID: id}
		if !s.canDelay(w) {
			return false
		}
		s.beginWait(w, maxWait, s.findOrOpenQuery(source))
		return true
	case message == nil || !c.hasCapacity(len(message)):
		s.counts.Skipped++
		s.release(w)
	case id == w.firstID:
		messages.Blank(message) // The original is on the same link, and keeps its place before the later messages.
		s.release(w)
	default:
		w.message = append(w.message, message...)
		c.chargedBytes += len(message)
		return true
	}
	return false
}

// isGettingFirstRoutes is like mayLackRoutes, but false for a name whose routes only move, and for one
// whose sessions need no wait any more (see endFirstRoutes).
func (s *Delayer) isGettingFirstRoutes(name fsm.Name, leavesNode bool) bool {
	hash := s.hash(name)
	if q := s.queryByNameHash[hash]; q != nil {
		return q.isForFirstRoutes
	}
	if lazy, ok := s.lazyByNameHash[hash]; ok {
		return lazy.isForFirstRoutes
	}
	return s.mayLackRoutes(name, leavesNode)
}

// endFirstRoutes lets the sessions of a new name pass from now on: the name has been reached, or one of
// its messages has already gone on without the leader's answer.
func (s *Delayer) endFirstRoutes(hash uint64) {
	if q := s.queryByNameHash[hash]; q != nil {
		q.isForFirstRoutes = false
	}
	if lazy, ok := s.lazyByNameHash[hash]; ok {
		s.lazyByNameHash[hash] = lazyName{until: lazy.until}
	}
}
