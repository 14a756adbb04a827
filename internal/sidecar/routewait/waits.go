package routewait

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/internal/sidecar/messages"
)

// Four messages wait, each for an announcement that its sender has just made:
//
//	a discovery request                      for the client's name
//	the state of a member that returns       for the member's name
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
	// link is set for a message to a channel. Its copy on another link is no retry, and waits by itself.
	link *conn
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
	// message, the open queries and limit are nil once it has been released.
	message []byte
	queries []*query
	limit   *time.Timer
	// hasExpired says that one of its queries has ended without a confirmation.
	hasExpired bool

	// retries counts those that have passed between its release and its first reply.
	retries, replies int
}

// keep reports whether it has kept a copy of a message. It may blank one that it leaves.
func (s *Stage) keep(c *conn, h *handshake, message []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	sender, receiver := member{s.hash(h.source), h.sessionID}, member{s.hash(h.destination), h.sessionID}
	w := &wait{key: exchange{sender: sender, messageID: h.messageID}, conn: c, message: message}
	if h.kind == memberState {
		w.key.link = c
	}
	isRequest := h.kind == discoveryRequest || h.kind == memberState
	if isRequest {
		s.callers.add(sender.name)
	}
	switch earlier := s.waits[w.key]; {
	case h.kind == groupClose:
		s.noteClose(c, h)
	case h.kind == discoveryReply, h.kind == joinReply:
		if request := s.waits[exchange{sender: receiver, messageID: h.messageID}]; request != nil && request.conn == c.reverse {
			request.takeReply(message)
		}
	case earlier != nil:
		s.takeRepetition(c, earlier, h, message)
	case !s.isOn():
	case isRequest:
		s.delayRequest(w, h)
	case h.kind == joinRequest:
		s.delayJoin(w, h, receiver)
	case h.kind == groupAck:
		s.delayAck(w, h)
	}
	return s.waits[w.key] == w
}

func (s *Stage) delayRequest(w *wait, h *handshake) {
	isNew, closing := s.isNew(h.source, w.conn.leavesNode), s.closingAhead(h.destination)
	if !isNew && len(closing) == 0 || !s.admit(w, closing...) {
		return
	}
	queries := slices.Clone(closing)
	if isNew {
		queries = append(queries, s.askAbout(h.source))
	}
	s.begin(w, maxWait, queries...)
}

// delayJoin lets an invitation go on before its moderator retries, since a member may not answer a retry.
func (s *Stage) delayJoin(w *wait, h *handshake, invited member) {
	if s.admit(w) {
		i := &invitation{channel: encode(h.channel), limit: min(h.interval/4*3, maxWait), conn: w.conn}
		s.expect(invited, i)
		s.begin(w, i.limit, s.ask(h.source, i.channel))
	}
}

func (s *Stage) delayAck(w *wait, h *handshake) {
	i := s.invitations[w.key.sender]
	if s.forget(w.key.sender, i); i != nil && s.admit(w) {
		w.replies = 1 // It is itself the first reply to the welcome.
		s.begin(w, i.limit, s.ask(h.source, i.channel))
	}
}

// admit reports whether there is room for a wait that also joins some open queries, and counts one that finds none.
func (s *Stage) admit(w *wait, joined ...*query) bool {
	bytes := len(w.message) + maxRecordsBytes
	for _, q := range joined {
		if q.conn == nil {
			bytes += q.bytes()
		}
	}
	fits := w.conn.hasRoom(bytes) && len(s.queries) < maxQueries
	if !fits {
		s.counts.Skipped++
	}
	return fits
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

func (s *Stage) begin(w *wait, limit time.Duration, queries ...*query) {
	s.counts.Waits++
	s.waits[w.key] = w
	w.message, w.queries = slices.Clone(w.message), queries
	for _, q := range queries {
		q.waits[w] = struct{}{}
		q.chargeTo(w.conn)
	}
	w.conn.keptBytes += recordBytes + len(w.message)
	w.limit = s.after(limit, func() { s.release(w) })
}

// release gives a message back to its link, unless that has been done.
func (s *Stage) release(w *wait) {
	if w.message == nil {
		return
	}
	if w.hasExpired || len(w.queries) > 0 {
		s.counts.Expired++
	}
	w.limit.Stop()
	for _, q := range w.queries {
		delete(q.waits, w)
	}
	w.conn.passLater(w.message)
	w.message, w.queries, w.limit = nil, nil, nil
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
			s.release(w)
		}
	}
}

// takeRepetition takes a retry, or the released message itself as it leaves the node over another link.
func (s *Stage) takeRepetition(c *conn, w *wait, h *handshake, message []byte) {
	switch {
	case w.message != nil:
		messages.Blank(w.message) // The retry is the one to pass, since the original's link may have died.
		s.release(w)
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
