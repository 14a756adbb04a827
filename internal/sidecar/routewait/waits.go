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
// So an original that still waits is blanked, and so are the replies to the retries that have crossed the first reply.

const (
	// maxKeptBytes bounds what one direction of a link keeps. It is a quarter of the sender's credit.
	maxKeptBytes = 256 << 10
	// recordBytes is about what the record of a wait, a query or an invitation takes. It counts towards that bound.
	recordBytes = 256
	// maxRecordsBytes is what all records of one message take, if its names are as long as they can be.
	maxRecordsBytes = 14 << 10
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
	// conn is the link towards whose bound it counts.
	conn   *conn
	expiry *time.Timer
}

// wait is a message that waits, or has waited a moment ago.
type wait struct {
	key  exchange
	conn *conn
	// message, query and limit are nil once it has been released.
	message []byte
	query   *query
	limit   *time.Timer

	// retries counts those that have passed between its release and its first reply.
	retries, replies int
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
	expected := s.invitations[sender]
	if h.kind == groupAck {
		s.forget(sender, expected)
	}
	switch {
	case !s.isOn(), h.kind == groupAck && expected == nil, h.kind == discoveryRequest && !s.isNew(h.source, c.leavesNode):
		return false
	case !c.hasRoom(len(message) + maxRecordsBytes), len(s.queries) == maxQueries:
		s.counts.Skipped++
		return false
	}
	w := &wait{key: key, conn: c, message: slices.Clone(message)}
	switch h.kind {
	case discoveryRequest:
		s.begin(w, s.askAbout(h.source), maxWait)
	case joinRequest:
		// An invitation goes on before its moderator retries, since a member may not answer a retry.
		i := &invitation{channel: encode(h.channel), limit: min(h.interval/4*3, maxWait), conn: c}
		s.expect(receiver, i)
		s.begin(w, s.ask(h.source, i.channel), i.limit)
	case groupAck:
		w.replies = 1 // It is itself the first reply to the welcome.
		s.begin(w, s.ask(h.source, expected.channel), expected.limit)
	}
	return true
}

// expect has the next acknowledgement of an invited member wait.
func (s *Stage) expect(invited member, i *invitation) {
	s.forget(invited, s.invitations[invited])
	s.invitations[invited] = i
	i.conn.keptBytes += recordBytes + len(i.channel)
	i.expiry = s.after(invitationMemory, func() { s.forget(invited, i) })
}

// forget does nothing for an invitation that is nil or gone.
func (s *Stage) forget(invited member, i *invitation) {
	if i != nil && s.invitations[invited] == i {
		delete(s.invitations, invited)
		i.conn.keptBytes -= recordBytes + len(i.channel)
		i.expiry.Stop()
	}
}

func (s *Stage) begin(w *wait, q *query, limit time.Duration) {
	s.counts.Waits++
	s.waits[w.key] = w
	w.query, q.waits[w] = q, struct{}{}
	if q.awaitedBy == nil {
		q.awaitedBy = w.conn
		w.conn.keptBytes += q.bytes()
	}
	w.conn.keptBytes += recordBytes + len(w.message)
	w.limit = s.after(limit, func() { s.release(w, false) })
}

// release gives a message back to its link, unless that has been done.
func (s *Stage) release(w *wait, confirmed bool) {
	if w.message == nil {
		return
	}
	if !confirmed {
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
		messages.Blank(w.message) // The retry is the one to pass, since the original's link may have died.
		s.release(w, false)
	case c != w.conn:
	case h.kind == groupAck:
		w.takeReply(message)
	case w.replies == 0:
		w.retries++
	}
}

// takeReply lets the first reply pass. It blanks those to the retries before that, and to one more that may have been
// under way. A client that goes on retrying has not got the first reply.
func (w *wait) takeReply(message []byte) {
	if w.replies++; w.replies > 1 && w.replies <= 2+w.retries {
		messages.Blank(message)
	}
}
