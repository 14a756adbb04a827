package outbox

import (
	"container/heap"
	"container/list"
	"time"

	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

const (
	// turnBytes is what a session may send in one turn.
	turnBytes = 4 << 10
	// maxHeadBytes bounds the beginning of a message in which its session's id is looked for. The
	// sender's token comes first, and has a few KB at most.
	maxHeadBytes = 32 << 10
	// noSession stands for the session of all messages that have none, such as a link's negotiation.
	noSession = 0
	// A site is slow if it needs more than stepTime for stepBytes. A full outbox then lasts over a minute.
	stepBytes, stepTime = 2 << 20, 4 * time.Second
)

// queue has the waiting messages of one link. Pool.mu guards it, since one link's messages can push out
// those of another. Only add, read, holdsBack, state and close lock that mutex themselves.
type queue struct {
	pool     *Pool
	sessions map[uint32]*session
	// turns has the sessions in the order of their turns, and bySize as a heap.
	turns  list.List
	bySize sessionHeap
	// memory is what the sessions are charged, and bytes the size of their messages.
	memory, bytes int

	// At most one of the next three describes the message that has arrived in part. head collects it
	// until its session is known, arriving is that session, and isDropping says that it was dropped.
	head       []byte
	arriving   *session
	isDropping bool
	// leaving is the session whose first message is partly handed on, or nil.
	leaving *session

	// The site has taken stepTaken bytes since stepBeganAt.
	stepBeganAt     time.Time
	stepTaken       int
	wasLastStepSlow bool

	heldBackAt    time.Time
	dropped, lost uint64
	isClosed      bool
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
		q.beginMessage(noSession) // The queue was empty, so the rest of the message is the first to leave.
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
	q.beginMessage(id)
	q.store(head)
}

func sessionOf(head []byte) (id uint32, isKnown bool) {
	if len(head) > messages.PrefixBytes {
		if p, ok := messages.ReadPublication(head[:min(len(head), maxHeadBytes)]); ok {
			return p.SessionID, true
		}
	}
	return noSession, false
}

func (q *queue) beginMessage(id uint32) {
	now := time.Now()
	if len(q.sessions) == 0 {
		q.sessions, q.pool.backlogged[q] = map[uint32]*session{}, true
		q.stepBeganAt, q.stepTaken, q.wasLastStepSlow = now, 0, false
	}
	s := q.sessions[id]
	if s == nil {
		s = &session{id: id, balance: turnBytes}
		q.sessions[id], s.turn = s, q.turns.PushBack(s)
		heap.Push(&q.bySize, s)
	}
	s.messages, q.arriving = append(s.messages, message{arrivedAt: now}), s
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
	growth := s.memory() - s.charged
	s.charged, q.memory, q.pool.memory = s.charged+growth, q.memory+growth, q.pool.memory+growth
	q.bytes += bytes
	if len(s.messages) > 0 {
		heap.Fix(&q.bySize, s.heapIndex)
		return
	}
	s.bytes.truncate(0)
	heap.Remove(&q.bySize, s.heapIndex)
	q.turns.Remove(s.turn)
	if delete(q.sessions, s.id); len(q.sessions) == 0 {
		q.sessions, q.bySize = nil, nil
		delete(q.pool.backlogged, q)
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
	if q.stepTaken += n; q.stepTaken >= stepBytes {
		q.wasLastStepSlow = time.Since(q.stepBeganAt) > stepTime
		q.stepBeganAt, q.stepTaken = time.Now(), 0
	}
	return n, len(q.sessions) > 0 || len(q.head) > 0 || q.isDropping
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

func (q *queue) isSlow(now time.Time) bool {
	return q.wasLastStepSlow || now.Sub(q.stepBeganAt) > stepTime
}

// droppableBytes returns the size of the messages of which nothing has been handed on.
func (q *queue) droppableBytes() int {
	if q.leaving == nil {
		return q.bytes
	}
	return q.bytes - q.leaving.messages[0].size
}

// dropNewest drops the newest message of the session that has most waiting. droppableBytes must not be 0.
func (q *queue) dropNewest() {
	s := q.bySize[0]
	last := len(s.messages) - 1
	size := s.messages[last].size
	s.messages = s.messages[:last]
	s.bytes.truncate(s.bytes.length - size)
	if s == q.arriving {
		q.arriving, q.isDropping = nil, true
	}
	q.dropped++
	q.pool.dropped++
	q.recordChange(s, -size)
}

// holdsBack reports whether the node has to wait for room. It drops what it may to prevent that.
func (q *queue) holdsBack() bool {
	q.pool.mu.Lock()
	defer q.pool.mu.Unlock()
	if q.bytes == 0 {
		return false
	}
	if q.pool.makeRoom(q); q.memory <= maxLinkBytes && !q.pool.isFull() {
		return false
	}
	q.heldBackAt = time.Now()
	return true
}

func (q *queue) state() State {
	q.pool.mu.Lock()
	defer q.pool.mu.Unlock()
	now := time.Now()
	state := State{Bytes: q.bytes, HoldsBack: now.Sub(q.heldBackAt) < holdsBackFor, Dropped: q.dropped, Lost: q.lost}
	for _, s := range q.bySize {
		state.Messages += len(s.messages)
		state.Wait = max(state.Wait, now.Sub(s.messages[0].arrivedAt))
	}
	return state
}

// close counts the waiting messages as lost, and makes the queue discard all later ones.
func (q *queue) close() {
	q.pool.mu.Lock()
	defer q.pool.mu.Unlock()
	if q.isClosed {
		return
	}
	q.isClosed, q.head, q.arriving, q.isDropping, q.leaving = true, nil, nil, false, nil
	for _, s := range q.sessions {
		q.lost += uint64(len(s.messages))
		s.messages, s.hasBegun = nil, false
		q.recordChange(s, -s.bytes.length)
	}
	q.pool.lost += q.lost
	q.pool.links--
}
