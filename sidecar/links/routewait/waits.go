package routewait

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

// Four kinds of handshake are delayed, each until the routes are set for a name that its sender has just announced:
//
//	a discovery request                      the client's name
//	the state of a member that returns       the member's name
//	a join request                           the channel, at the moderator's node
//	a new member's first acknowledgement     the channel, at the member's node
//
// That acknowledgement answers the moderator's welcome, and completes the invitation. Delaying it
// ensures that the moderator's first message to the channel finds its routes.
//
// A retry ends the delay, or a client with a short interval would use up all its retries. But a second
// reply would end the client's session. So the original that still waits is rewritten for the node to
// discard, and so are the replies to retries that were sent before the first reply arrived.

const (
	// maxDelayedBytes bounds the memory for delayed messages in one direction of a link. It is a quarter
	// of the sender's flow-control window.
	maxDelayedBytes = 256 << 10
	// structOverheadBytes is the approximate size of a delayedMessage, a query or an invitation. It counts
	// towards maxDelayedBytes.
	structOverheadBytes = 256
	// maxOverheadPerMessage is the most bytes that the structs for one delayed message take (its
	// queries, invitation and delayedMessage), with names of the greatest length.
	maxOverheadPerMessage = 14 << 10
	// retryWindow is how long after a message's release its retries are still recognized.
	retryWindow = 5 * time.Second
	// invitationLifetime is how long an invited member may take to acknowledge the moderator's welcome.
	invitationLifetime = 15 * time.Second
)

// member identifies an application in a session, by the hash of its name and the session id.
type member struct {
	name      uint64
	sessionID uint32
}

// exchangeKey identifies a message together with its retries and its replies.
type exchangeKey struct {
	sender    member
	messageID uint32
	// link is the connection that carries a message to a channel, and nil for other messages. A copy of
	// the message on another link is not a retry, and is delayed separately.
	link *conn
	// isRestored marks the key of all that a sender of restored sessions sends over link (see restored.go).
	isRestored bool
}

// invitation has the data from a join request that is needed to delay the invited member's acknowledgement.
type invitation struct {
	channel  []byte
	maxDelay time.Duration
	// chargedTo is the link towards whose memory limit the invitation counts.
	chargedTo *conn
	expiry    *time.Timer
}

// delayedMessage is a message that waits for its routes, or was released within retryWindow.
type delayedMessage struct {
	key  exchangeKey
	conn *conn
	// message, queries and timeout are nil once the message has been released. For restored sessions,
	// message has several messages, and firstID identifies the first.
	message []byte
	queries []*query
	timeout *time.Timer
	firstID sessionMessageID
	// routesUnconfirmed is true if one of the message's queries has ended without the leader confirming
	// the routes.
	routesUnconfirmed bool

	// retryCount counts the retries that have passed between the message's release and its first reply.
	// replyCount counts the replies.
	retryCount, replyCount int
}

// maybeDelay handles a message that sets up a session, and reports whether it has kept a copy to
// forward later. It may rewrite a duplicate reply in place, so that the node discards it.
func (s *Delayer) maybeDelay(c *conn, h *handshake, message []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	sender, receiver := member{s.hash(h.source), h.sessionID}, member{s.hash(h.destination), h.sessionID}
	w := &delayedMessage{key: exchangeKey{sender: sender, messageID: h.messageID}, conn: c, message: message}
	if h.kind == messages.MemberState {
		w.key.link = c
	}
	isRequest := h.kind == messages.DiscoveryRequest || h.kind == messages.MemberState
	if isRequest {
		s.callers.add(sender.name)
	}
	switch earlier := s.delayedMessages[w.key]; {
	case h.kind == messages.GroupClose:
		s.onChannelClose(c, h)
	case h.kind == messages.DiscoveryReply, h.kind == messages.JoinReply:
		s.endFirstRoutes(sender.name)
		if request := s.delayedMessages[exchangeKey{sender: receiver, messageID: h.messageID}]; request != nil && request.conn == c.reverse {
			request.blankDuplicateReply(message)
		}
	case earlier != nil:
		s.handleRetry(c, earlier, h, message)
	case !s.isActive():
	case isRequest:
		s.delayRequest(w, h)
	case h.kind == messages.JoinRequest:
		s.delayJoin(w, h, receiver)
	case h.kind == messages.GroupAck:
		s.delayAck(w, h)
	}
	return s.delayedMessages[w.key] == w
}

func (s *Delayer) delayRequest(w *delayedMessage, h *handshake) {
	isNew, closing := s.mayLackRoutes(h.source, w.conn.isFromNode), s.removalQueriesFor(h.destination)
	if !isNew && len(closing) == 0 || !s.canDelay(w, closing...) {
		return
	}
	queries := slices.Clone(closing)
	if isNew {
		queries = append(queries, s.findOrOpenQuery(h.source))
	}
	s.beginWait(w, maxWait, queries...)
}

// delayJoin delays a join request, but releases it before its moderator retries, since a member may not
// answer a retry.
func (s *Delayer) delayJoin(w *delayedMessage, h *handshake, invited member) {
	if s.canDelay(w) {
		i := &invitation{channel: encodeName(h.channel), maxDelay: min(h.retryInterval/4*3, maxWait), chargedTo: w.conn}
		s.addInvitation(invited, i)
		s.beginWait(w, i.maxDelay, s.openQuery(h.source, i.channel))
	}
}

func (s *Delayer) delayAck(w *delayedMessage, h *handshake) {
	i := s.invitations[w.key.sender]
	if s.removeInvitation(w.key.sender, i); i != nil && s.canDelay(w) {
		w.replyCount = 1 // This acknowledgement is itself the first reply to the moderator's welcome, so a repetition of it is a duplicate.
		s.beginWait(w, i.maxDelay, s.openQuery(h.source, i.channel))
	}
}

// canDelay reports whether the memory and query limits allow delaying a message. joined are the open
// queries that the message would also wait for. If it returns false, it counts the message as skipped.
func (s *Delayer) canDelay(w *delayedMessage, joined ...*query) bool {
	bytes := len(w.message) + maxOverheadPerMessage
	for _, q := range joined {
		if q.chargedTo == nil {
			bytes += q.bytes()
		}
	}
	fits := w.conn.hasCapacity(bytes) && len(s.queries) < maxQueries
	if !fits {
		s.counts.Skipped++
	}
	return fits
}

// addInvitation records an invitation, so that the invited member's next acknowledgement is delayed.
func (s *Delayer) addInvitation(invited member, i *invitation) {
	s.removeInvitation(invited, s.invitations[invited])
	s.invitations[invited] = i
	i.chargedTo.chargedBytes += structOverheadBytes + len(i.channel)
	i.expiry = s.afterWithLock(invitationLifetime, func() { s.removeInvitation(invited, i) })
}

// removeInvitation deletes an invitation. It does nothing if i is nil or already gone.
func (s *Delayer) removeInvitation(invited member, i *invitation) {
	if i != nil && s.invitations[invited] == i {
		delete(s.invitations, invited)
		i.chargedTo.chargedBytes -= structOverheadBytes + len(i.channel)
		i.expiry.Stop()
	}
}

func (s *Delayer) beginWait(w *delayedMessage, limit time.Duration, queries ...*query) {
	s.counts.Delayed++
	s.delayedMessages[w.key] = w
	w.message, w.queries = slices.Clone(w.message), queries
	for _, q := range queries {
		q.waitingMessages = append(q.waitingMessages, w)
		q.chargeTo(w.conn)
	}
	w.conn.chargedBytes += structOverheadBytes + len(w.message)
	w.timeout = s.afterWithLock(limit, func() { s.release(w) })
}

// release ends a message's wait and queues it on its link, unless it has been released already.
func (s *Delayer) release(w *delayedMessage) {
	if w.message == nil {
		return
	}
	if w.routesUnconfirmed || len(w.queries) > 0 {
		s.counts.Expired++
	}
	w.timeout.Stop()
	for _, q := range w.queries {
		q.waitingMessages = slices.DeleteFunc(q.waitingMessages, func(other *delayedMessage) bool { return other == w })
	}
	if len(w.queries) > 0 {
		s.endFirstRoutes(w.key.sender.name)
	}
	w.conn.queueReleased(w.message)
	w.message, w.queries, w.timeout = nil, nil, nil
	s.afterWithLock(retryWindow, func() {
		if s.delayedMessages[w.key] == w { // A sender that has restarted again has a new wait under the same key.
			delete(s.delayedMessages, w.key)
		}
		w.conn.chargedBytes -= structOverheadBytes
	})
}

// releaseAllOf releases all delayed messages of a link direction whose stream ends.
func (s *Delayer) releaseAllOf(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.delayedMessages {
		if w.conn == c {
			s.release(w)
		}
	}
}

// handleRetry handles a message with the same sender, session and id as the delayed message w. That is
// either a retry, or w itself as it leaves the node over another link.
func (s *Delayer) handleRetry(c *conn, w *delayedMessage, h *handshake, message []byte) {
	switch {
	case w.message != nil:
		messages.Blank(w.message) // Make the node discard the original, and let the retry pass, since the original's link may have died.
		s.release(w)
	case c != w.conn:
	case h.kind == messages.GroupAck:
		w.blankDuplicateReply(message)
	case w.replyCount == 0:
		w.retryCount++
	}
}

// blankDuplicateReply lets the first reply to the message pass, and rewrites duplicates so that the
// node discards them: one for each retry before the first reply, and one more for a retry in flight.
// Later replies pass, since a client that keeps retrying has not got the first.
func (w *delayedMessage) blankDuplicateReply(message []byte) {
	if w.replyCount++; w.replyCount > 1 && w.replyCount <= 2+w.retryCount {
		messages.Blank(message)
	}
}
