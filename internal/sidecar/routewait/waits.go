package routewait

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/internal/sidecar/messages"
)

// Three messages wait, each for an announcement that its sender has just made:
//
//	a discovery request                      for the client's name
//	a join request                           for the channel at the moderator's node
//	a new member's first acknowledgement     for the channel at the member's node
//
// The last one answers the welcome, and ends the invitation. So the moderator's first message finds its routes.
//
// A retry ends the wait, or a hasty client would use up all its retries. But a second reply ends the client's session.
// So a retry is blanked if its original still waits, and so is the reply to one that has crossed the first reply.

const (
	// maxKeptBytes bounds what one direction of a link keeps. It is a quarter of the sender's credit.
	maxKeptBytes = 256 << 10
	// recordBytes is about what the record of a wait or of an invitation takes. It counts towards that bound.
	recordBytes = 256
	// retryMemory is how long the retries of a message are expected after its wait.
	retryMemory = 5 * time.Second
	// invitationMemory is how long a member may take to acknowledge its welcome.
	invitationMemory = 15 * time.Second
)

// member is an application in a session, by the hash of its name.
type member struct{ name, sessionID uint64 }

// exchange is what a message shares with its retries and its replies.
type exchange struct {
	sender    member
	messageID uint64
}

// invitation is what a join request says of the acknowledgement that will follow.
type invitation struct {
	channel []byte
	limit   time.Duration
}

// wait is a message that waits, or has waited a moment ago.
type wait struct {
	key  exchange
	conn *conn
	// message, query and limit are nil once it has been released.
	message []byte
	query   *query
	limit   *time.Timer

	confirmed bool
	replies   int
}

// keep reports whether it has kept a copy of a message. It may blank one that it leaves.
func (s *Stage) keep(c *conn, h *handshake, message []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	sender, receiver := member{s.hash(h.source), h.sessionID}, member{s.hash(h.destination), h.sessionID}
	if h.kind == discoveryReply || h.kind == joinReply {
		if w := s.waits[exchange{receiver, h.messageID}]; w != nil && w.conn == c.reverse {
			w.takeReply(message)
		}
		return false
	}
	key := exchange{sender, h.messageID}
	if w := s.waits[key]; w != nil {
		s.takeRepetition(c, w, h, message)
		return false
	}
	if !s.isOn() {
		return false
	}
	wanted, isEarly := s.wantedBy(c, h, sender)
	if !isEarly {
		return false
	}
	if !c.hasRoom(len(message)+len(wanted.channel)+2*recordBytes) || len(s.queries) == maxQueries {
		s.counts.Skipped++
		return false
	}
	w := &wait{key: key, conn: c, message: slices.Clone(message)}
	switch h.kind {
	case discoveryRequest:
		w.query = s.askAbout(h.source)
	case joinRequest:
		w.query = s.ask(h.source, wanted.channel)
		s.expect(c, receiver, wanted)
	case groupAck:
		w.query, w.replies = s.ask(h.source, wanted.channel), 1
	}
	s.begin(w, wanted.limit)
	return true
}

// wantedBy returns the channel for which a message waits, if any, and for how long. It is false if the message need
// not wait. An invitation goes on before its moderator retries, since a member may not answer a retry.
func (s *Stage) wantedBy(c *conn, h *handshake, sender member) (_ invitation, isEarly bool) {
	switch h.kind {
	case discoveryRequest:
		return invitation{limit: maxWait}, s.isNew(h.source, c.leavesNode)
	case joinRequest:
		return invitation{encode(h.channel), min(h.interval/4*3, maxWait)}, true
	}
	expected, isInvited := s.invitations[sender]
	delete(s.invitations, sender)
	if !isInvited {
		return invitation{}, false
	}
	return *expected, true
}

// expect has the next acknowledgement of an invited member wait.
func (s *Stage) expect(c *conn, invited member, i invitation) {
	size := recordBytes + len(i.channel)
	s.invitations[invited] = &i
	c.keptBytes += size
	s.after(invitationMemory, func() {
		if c.keptBytes -= size; s.invitations[invited] == &i {
			delete(s.invitations, invited)
		}
	})
}

func (s *Stage) begin(w *wait, limit time.Duration) {
	s.counts.Waits++
	s.waits[w.key] = w
	w.query.waits[w] = struct{}{}
	w.query.wasAwaited = true
	w.conn.keptBytes += recordBytes + len(w.message)
	w.limit = s.after(limit, func() { s.release(w, false) })
}

// release gives a message back to its link, unless that has been done.
func (s *Stage) release(w *wait, confirmed bool) {
	if w.message == nil {
		return
	}
	if w.confirmed = confirmed; !confirmed {
		s.counts.Expired++
	}
	w.limit.Stop()
	delete(w.query.waits, w)
	w.conn.passLater(w.message)
	w.message, w.query, w.limit = nil, nil, nil
	s.after(retryMemory, func() {
		delete(s.waits, w.key)
		w.conn.keptBytes -= recordBytes
	})
}

// releaseAllOf is for a link that ends.
func (s *Stage) releaseAllOf(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.waits {
		if w.conn == c {
			s.release(w, false)
		}
	}
}

// takeRepetition takes a retry, or the released message itself as it leaves the node over another link.
func (s *Stage) takeRepetition(c *conn, w *wait, h *handshake, message []byte) {
	switch {
	case w.message != nil:
		s.release(w, false)
		messages.Blank(message)
	case h.kind == groupAck && c == w.conn:
		w.takeReply(message)
	}
}

// takeReply lets the first reply pass. Without a confirmation that one may still be lost, so then only the
// second is blanked.
func (w *wait) takeReply(message []byte) {
	if w.replies++; w.replies == 2 || w.replies > 2 && w.confirmed {
		messages.Blank(message)
	}
}
