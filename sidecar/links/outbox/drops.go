package outbox

import "time"

// A site is slow if it needs more than stepTime for stepBytes. A full outbox then lasts over a minute.
const stepBytes, stepTime = 2 << 20, 4 * time.Second

// pace measures how fast a site takes the messages that wait for it.
type pace struct {
	// The site has taken stepTaken bytes since stepBeganAt.
	stepBeganAt     time.Time
	stepTaken       int
	wasLastStepSlow bool
	lastTakenAt     time.Time
}

func (p *pace) recordTaken(bytes int) {
	if bytes == 0 {
		return
	}
	now := time.Now()
	if p.stepTaken += bytes; p.stepTaken >= stepBytes {
		*p = pace{stepBeganAt: now, wasLastStepSlow: now.Sub(p.stepBeganAt) > stepTime}
	}
	p.lastTakenAt = now
}

func (p *pace) isSlow(now time.Time) bool {
	return p.wasLastStepSlow || now.Sub(p.stepBeganAt) > stepTime
}

// shed frees some memory of a queue that is not empty. It drops the newest message of the largest
// sender's largest session. If only the rest of a begun message is left, the link has to end.
func (q *queue) shed() {
	if q.heaviest[0].weight == 0 {
		q.isOverrun = true
		q.discard(true)
		q.onOverrun()
		return
	}
	s := q.heaviest[0].sessions[0]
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

// holdsBack reports whether the outbox is full, so that the node gets no credit. It drops what it may to
// prevent that.
func (q *queue) holdsBack() bool {
	return q.lacksRoom(func() bool { return q.memory > maxLinkBytes || q.pool.exceedsShare(q.group) })
}

// mustNotGrow reports whether the pool has used up its reserve too, so that the node must not even be read.
func (q *queue) mustNotGrow() bool {
	return q.lacksRoom(func() bool { return q.pool.memory > q.pool.bound })
}

// lacksRoom makes room, and reports whether isFull holds all the same. An empty queue always has room,
// since no delivery could make any.
func (q *queue) lacksRoom(isFull func() bool) bool {
	q.pool.mu.Lock()
	defer q.pool.mu.Unlock()
	if q.bytes == 0 {
		return false
	}
	if q.pool.makeRoom(q); q.bytes == 0 || !isFull() {
		return false
	}
	q.heldBackAt = time.Now()
	return true
}

// close discards the waiting messages and all later ones. They count as dropped if they waited because
// the site hangs or its line is slow. If the site was keeping up, or its line is dead, they are lost with the link.
func (q *queue) close(lacksCredit bool) {
	q.pool.mu.Lock()
	defer q.pool.mu.Unlock()
	now := time.Now()
	isLineAlive := now.Sub(q.lastTakenAt) < stepTime
	q.discard(q.isSlow(now) && (lacksCredit || isLineAlive))
}

func (q *queue) discard(countsAsDropped bool) {
	var count uint64
	for _, s := range q.sessions {
		count += uint64(len(s.messages))
		s.messages, s.hasBegun = nil, false
		q.recordChange(s, -s.bytes.length)
	}
	q.isClosed, q.head, q.arriving, q.isDropping, q.leaving = true, nil, nil, false, nil
	if countsAsDropped {
		q.dropped, q.pool.dropped = q.dropped+count, q.pool.dropped+count
	} else {
		q.lost, q.pool.lost = q.lost+count, q.pool.lost+count
	}
}
