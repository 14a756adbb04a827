package outbox

import (
	"container/list"
	"time"

	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

// turnBytes is what a session may send in one turn.
const turnBytes = 4 << 10

// queue has the waiting messages of one link. Pool.mu guards it, since one link's messages can push out
// those of another. The methods that Conn calls lock that mutex themselves.
type queue struct {
	pool  *Pool
	group string
	// onOverrun is called with Pool.mu held when the link has to end, and must not block.
	onOverrun func()

	// turns has the sessions in the order of their turns, and heaviest the senders by their weight.
	sessions map[sessionID]*session
	turns    list.List
	senders  map[senderName]*sender
	heaviest ranking[*sender]
	// memory is what the sessions are charged, and bytes the size of their messages.
	memory, bytes int

	// At most one of the next three describes the message that has arrived in part. head collects it
	// until its session is known, arriving is that session, and isDropping says that it was dropped.
	head       []byte
	arriving   *session
	isDropping bool
	// leaving is the session whose first message is partly handed on, or nil.
	leaving *session

	pace
	heldBackAt    time.Time
	dropped, lost uint64
	// A closed queue discards what it gets. One that is overrun has discarded a part of a begun message.
	isClosed, isOverrun bool
}

// add stores the next part of a message. If it has not got the message's beginning, that was handed on.
func (q *queue) add(part messages.Part) {
	q.pool.mu.Lock()
	defer q.pool.mu.Unlock()
	switch {
	case q.isDropping || q.isClosed:
	case q.arriving != nil:
		q.store(part.Bytes)
	case part.Begins || len(q.head) > 0:
		q.addHead(part)
	default:
		q.beginMessage(noSession, nil) // The queue was empty, so the rest of the message is the first to leave.
		q.leaving, q.arriving.hasBegun = q.arriving, true
		q.store(part.Bytes)
	}
	if part.Ends {
		q.arriving, q.isDropping = nil, false
	}
	q.pool.makeRoom(q)
}

// addHead collects the beginning of a message, and stores it once it shows the message's session.
func (q *queue) addHead(part messages.Part) {
	head := part.Bytes
	if len(q.head) > 0 {
		head = append(q.head, head...)
	}
	id, isKnown := sessionOf(head)
	if !isKnown && !part.Ends && len(head) < maxHeadBytes {
		q.head = append(q.head, part.Bytes...)
		return
	}
	q.head = nil
	q.beginMessage(id, head)
	q.store(head)
}

func (q *queue) beginMessage(id sessionID, head []byte) {
	now := time.Now()
	if len(q.sessions) == 0 {
		q.sessions, q.senders, q.pace = map[sessionID]*session{}, map[senderName]*sender{}, pace{stepBeganAt: now}
		q.pool.backlogged[q] = true
	}
	s := q.sessions[id]
	if s == nil {
		s = q.addSession(id, senderOf(head))
	}
	s.messages, q.arriving = append(s.messages, message{arrivedAt: now}), s
}

func (q *queue) addSession(id sessionID, name senderName) *session {
	if q.senders[name] == nil {
		q.senders[name] = &sender{name: name}
		q.heaviest.add(q.senders[name])
	}
	s := &session{id: id, sender: q.senders[name], balance: turnBytes}
	q.sessions[id], s.turn = s, q.turns.PushBack(s)
	s.sender.sessions.add(s)
	return s
}

func (q *queue) removeSession(s *session) {
	s.bytes.truncate(0)
	q.turns.Remove(s.turn)
	if s.sender.sessions.remove(s); len(s.sender.sessions) == 0 {
		q.heaviest.remove(s.sender)
		delete(q.senders, s.sender.name)
	}
	if delete(q.sessions, s.id); len(q.sessions) == 0 {
		q.sessions, q.senders, q.heaviest = nil, nil, nil
		delete(q.pool.backlogged, q)
	}
}

// store appends bytes to the arriving message.
func (q *queue) store(p []byte) {
	s := q.arriving
	s.bytes.write(p)
	s.messages[len(s.messages)-1].size += len(p)
	q.recordChange(s, len(p))
}

// recordChange updates the counts after a session has gained or lost bytes. It removes a session that
// has no messages left.
func (q *queue) recordChange(s *session, bytes int) {
	growth, weight := s.memory()-s.charged, s.droppableMemory()
	s.charged, q.memory, q.bytes = s.charged+growth, q.memory+growth, q.bytes+bytes
	q.pool.charge(q.group, growth)
	q.heaviest.setWeight(s.sender, s.sender.weight+weight-s.weight)
	s.sender.sessions.setWeight(s, weight)
	if len(s.messages) == 0 {
		q.removeSession(s)
	}
}

// read moves the next bytes for the site into p. hasBacklog is false if later bytes may bypass the queue.
func (q *queue) read(p []byte) (n int, hasBacklog bool) {
	q.pool.mu.Lock()
	defer q.pool.mu.Unlock()
	for n < len(p) && len(q.sessions) > 0 {
		if q.leaving == nil {
			q.leaving = q.nextTurn()
		}
		n += q.readLeaving(p[n:])
	}
	q.recordTaken(n)
	return n, len(q.sessions) > 0 || len(q.head) > 0 || q.isDropping || q.isOverrun
}

// nextTurn returns the session whose message goes next, by deficit round robin. An incomplete message
// goes last: its rest needs credit, which the node does not get while the others fill the outbox.
func (q *queue) nextTurn() *session {
	for {
		s := q.turns.Front().Value.(*session)
		isIncomplete := s == q.arriving && len(s.messages) == 1
		if len(q.sessions) == 1 {
			s.balance = turnBytes
			return s
		}
		if s.balance > 0 && !isIncomplete {
			return s
		}
		s.balance = min(s.balance+turnBytes, turnBytes)
		q.turns.MoveToBack(s.turn)
	}
}

// readLeaving moves as much of the leaving message into p as fits, and returns the number of bytes.
func (q *queue) readLeaving(p []byte) int {
	s := q.leaving
	first := &s.messages[0]
	n := min(len(p), first.size)
	s.bytes.read(p[:n])
	s.balance, first.size = s.balance-n, first.size-n
	if s.hasBegun = first.size > 0; !s.hasBegun {
		s.messages, q.leaving = s.messages[1:], nil
	}
	if s == q.arriving && len(s.messages) == 0 {
		q.arriving = nil // The site has caught up with the node in the middle of a message.
	}
	q.recordChange(s, -n)
	return n
}

func (q *queue) state() State {
	q.pool.mu.Lock()
	defer q.pool.mu.Unlock()
	now := time.Now()
	state := State{Bytes: q.bytes, HoldsBack: now.Sub(q.heldBackAt) < holdsBackFor, Dropped: q.dropped, Lost: q.lost}
	for _, s := range q.sessions {
		state.Messages += len(s.messages)
		state.Wait = max(state.Wait, now.Sub(s.messages[0].arrivedAt))
	}
	return state
}
