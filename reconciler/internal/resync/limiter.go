package resync

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// Lists and full states are what costs a fleet most: each may have every name of the fleet. After a leader
// change all nodes are to be read, and after a hub's restart all get a full state. Bounds keep them from
// pushing everything else aside, in the replicas and in the nodes.
const (
	// maxLists bounds the scheduled lists that are read at once, however short they are.
	maxLists = 16
	// A request that has taken listTime makes room for others, since its node may be behind a slow line or
	// have fallen silent. These requests have a second budget of the same size, and are maxSlowLists at most.
	listTime     = 2 * time.Second
	maxSlowLists = 64
)

// Reader is the driver of a node in one session.
type Reader struct {
	NodeID  string
	Session fsm.SessionName
	// Unscheduled tells the place for a full state, or for a list that somebody has asked for, from that
	// for the lists of the driver's Schedule.
	Unscheduled bool
	// Requested tells the place for such a list from that for a full state.
	Requested bool
}

// Rank orders the reads that wait for a place. The lowest comes first.
type Rank uint8

const (
	rankBlockedGateway Rank = iota // No route is set at that node until it is read.
	// RankUnscheduled is that of all unscheduled requests. Only the bytes bound them, so a small fleet dials at once.
	RankUnscheduled
	rankGateway
	rankOther // A node without links has no routes to wait for.
	rankCount
)

// Rank returns that of the read that a schedule wants.
func (s *Schedule) Rank(holdsLinks bool) Rank {
	switch {
	case !holdsLinks:
		return rankOther
	case s.BlocksCommands():
		return rankBlockedGateway
	default:
		return rankGateway
	}
}

// Limiter shares one budget of memory among all lists and full states under way (protocol C15). Drivers ask
// for a place, and are woken when they have one.
type Limiter struct {
	budget func() int
	wake   func(Reader)

	mu     sync.Mutex
	places map[Reader]*listPlace
	// lines has those who wait, by rank and in the order in which they came. Places that wait no
	// more, or not there, are skipped.
	lines [rankCount][]*listPlace
	// reading counts the scheduled lists that are not slow, and slow the requests of all kinds that are.
	reading, slow    int
	bytes, slowBytes int
	// passedBytes is the part of bytes whose requests have passed a larger one.
	passedBytes int
	// huge is the one request under way that exceeds both budgets together, or nil.
	huge *listPlace
}

// listPlace is a driver's place in the line, or among those whose list is read.
type listPlace struct {
	reader Reader
	rank   Rank
	size
	state  placeState
	passed bool
	timer  *time.Timer // while reading
	// granted is closed when a caller of Await has its place. It is nil for a driver.
	granted chan struct{}
}

// size is what a request counts for.
type size struct {
	bytes int
	// isHuge says that the request is far larger than that, so that two like it must never meet.
	isHuge bool
}

type placeState int

const (
	placeWaiting placeState = iota
	placeReading            // or about to
	placeSlow
	placeYielded // The driver was busy when its turn came.
	placeLeft
)

// NewLimiter takes functions that must not block. The budget is in bytes.
func NewLimiter(budget func() int, wake func(Reader)) *Limiter {
	return &Limiter{budget: budget, wake: wake, places: map[Reader]*listPlace{}}
}

// Acquire reports whether the driver may make a request of about that size now. If not,
// it is woken later, and has to ask again. It gives its place back by Leave.
func (l *Limiter) Acquire(reader Reader, rank Rank, bytes int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	place, ok := l.places[reader]
	wanted := l.weigh(bytes)
	if ok && place.state == placeReading && l.outgrows(place, wanted) {
		l.vacate(place, placeYielded)
	}
	switch {
	case !ok:
		place = &listPlace{reader: reader, rank: rank}
		l.places[reader] = place
		l.enqueue(place)
	case place.state == placeYielded:
		place = &listPlace{reader: reader, rank: rank}
		l.places[reader] = place
		l.lines[rank] = slices.Insert(l.lines[rank], 0, place)
	case place.state == placeWaiting && rank < place.rank:
		place.rank = rank
		l.enqueue(place)
	}
	switch place.state { // The request may have become another one since the driver first asked.
	case placeWaiting:
		place.size = wanted
	case placeReading:
		l.count(place, -1)
		if place.isHuge && !wanted.isHuge {
			l.huge = nil
		}
		place.size = wanted
		l.count(place, 1)
	}
	l.grant(reader)
	return place.state != placeWaiting
}

// weigh lets a request pass however large it is. It leaves room for small ones, but not for another like it.
func (l *Limiter) weigh(bytes int) size {
	budget := l.budget()
	return size{bytes: min(bytes, budget/4*3), isHuge: bytes > 2*budget}
}

// outgrows reports whether a request has grown beyond the budget since it got its place. l.mu is held.
func (l *Limiter) outgrows(place *listPlace, wanted size) bool {
	more := wanted.bytes - place.bytes
	return more > 0 && l.bytes+more > l.budget() || wanted.isHuge && !place.isHuge
}

// Await is Acquire for a check that has its own goroutine, and the lowest rank. It also returns when the
// context ends. The caller calls leave in any case.
func (l *Limiter) Await(ctx context.Context, bytes int) (leave func()) {
	place := &listPlace{rank: rankOther, size: l.weigh(bytes), granted: make(chan struct{})}
	l.mu.Lock()
	l.enqueue(place)
	l.grant(Reader{})
	l.mu.Unlock()
	select {
	case <-place.granted:
	case <-ctx.Done():
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.vacate(place, placeLeft)
	}
}

// Leave gives a driver's place back, whatever it is.
func (l *Limiter) Leave(reader Reader) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if place, ok := l.places[reader]; ok {
		delete(l.places, reader)
		l.vacate(place, placeLeft)
	}
}

// Yield passes on a turn that the driver cannot use now. When it asks again it is first in its line, so that
// a busy node does not wait for the whole fleet each time. One that waits keeps its place.
func (l *Limiter) Yield(reader Reader) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if place, ok := l.places[reader]; ok && place.state != placeWaiting {
		l.vacate(place, placeYielded)
	}
}

// vacate gives the room that a place has taken to others. l.mu is held.
func (l *Limiter) vacate(place *listPlace, state placeState) {
	switch place.state {
	case placeReading:
		place.timer.Stop()
		l.count(place, -1)
	case placeSlow:
		l.slow--
		l.slowBytes -= place.bytes
	}
	if l.huge == place {
		l.huge = nil
	}
	place.state = state
	l.grant(Reader{})
}

func (l *Limiter) enqueue(place *listPlace) {
	l.lines[place.rank] = append(l.lines[place.rank], place)
}

// grant gives places away while there is room, and wakes who gets one, apart from the
// driver that asks. l.mu is held.
func (l *Limiter) grant(asking Reader) {
	for {
		place := l.next()
		if place == nil {
			return
		}
		place.state = placeReading
		l.count(place, 1)
		if place.isHuge {
			l.huge = place
		}
		place.timer = time.AfterFunc(listTime, func() { l.slowDown(place) })
		if place.granted != nil {
			close(place.granted)
		} else if place.reader != asking {
			l.wake(place.reader)
		}
	}
}

// next returns who waits longest of the most urgent, if there is room for that request. Otherwise the smallest
// requests pass it. They keep within the quarter that weigh leaves free, so they cannot starve it.
func (l *Limiter) next() *listPlace {
	budget, blocked := l.budget(), false
	for rank := range rankCount {
		if rank != RankUnscheduled && l.reading >= maxLists {
			continue
		}
		waits := func(place *listPlace) bool { return place.state == placeWaiting && place.rank == rank }
		for len(l.lines[rank]) > 0 && !waits(l.lines[rank][0]) {
			l.lines[rank][0] = nil
			l.lines[rank] = l.lines[rank][1:]
		}
		for _, place := range l.lines[rank] {
			if !waits(place) || place.isHuge && l.huge != nil {
				continue
			}
			fits := l.bytes == 0 || l.bytes+place.bytes <= budget
			if fits && (!blocked || l.passedBytes+place.bytes <= budget/4) {
				place.passed = blocked
				return place
			}
			blocked = true
		}
	}
	return nil
}

// count adds a place that is read to the budget, or with the sign -1 takes it out. l.mu is held.
func (l *Limiter) count(place *listPlace, sign int) {
	l.bytes += sign * place.bytes
	if place.passed {
		l.passedBytes += sign * place.bytes
	}
	if place.rank != RankUnscheduled {
		l.reading += sign
	}
}

// slowDown makes room for another list behind one that takes long.
func (l *Limiter) slowDown(place *listPlace) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if place.state != placeReading {
		return
	}
	if l.slow >= maxSlowLists || l.slow > 0 && l.slowBytes+place.bytes > l.budget() {
		place.timer.Reset(listTime)
		return
	}
	place.state = placeSlow
	l.slow++
	l.slowBytes += place.bytes
	l.count(place, -1)
	l.grant(Reader{})
}
