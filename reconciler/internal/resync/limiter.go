package resync

import (
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// Lists are what costs a fleet most: each node may list every name of the fleet, and
// after a leader change all of them are to be read. Bounds keep them from pushing
// everything else aside, in the replicas and in the nodes.
const (
	// maxLists and maxListBytes bound the lists that are read at once. One is always
	// read, however large.
	maxLists     = 16
	maxListBytes = 64 << 20
	// nameBytes is what a name costs in a list, roughly, and connectionListBytes what
	// a list of connections costs.
	nameBytes           = 512
	connectionListBytes = 64 << 10
	// A list that has taken listTime makes room for another one, since its node may
	// have fallen silent; maxSlowLists bounds how many of these there are.
	listTime     = 2 * time.Second
	maxSlowLists = 64
)

// Reader is the driver of a node in one session.
type Reader struct {
	NodeID  string
	Session fsm.SessionName
}

// Bytes estimates the size of the read that a schedule wants, in a fleet with so many names.
func (s *Schedule) Bytes(names int) int {
	if s.WantsRoutes() {
		return connectionListBytes + names*nameBytes
	}
	return connectionListBytes
}

// Rank orders the reads that wait for a place. The lowest comes first.
type Rank uint8

const (
	rankBlockedGateway Rank = iota // No route is set at that node until it is read.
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

// Limiter bounds the lists under way. Drivers ask for a place, and are woken when they have one.
type Limiter struct {
	wake func(nodeID string)

	mu     sync.Mutex
	places map[Reader]*listPlace
	// lines has those who wait, by rank and in the order in which they came. Places that wait no
	// more, or not there, are skipped.
	lines         [rankCount][]*listPlace
	reading, slow int
	bytes         int // of those that are read and not slow
}

// listPlace is a driver's place in the line, or among those whose list is read.
type listPlace struct {
	reader Reader
	rank   Rank
	bytes  int
	state  placeState
	timer  *time.Timer // while reading
}

type placeState int

const (
	placeWaiting placeState = iota
	placeReading            // or about to
	placeSlow
	placeYielded // The driver was busy when its turn came.
	placeLeft
)

// NewLimiter takes a function that must not block.
func NewLimiter(wake func(nodeID string)) *Limiter {
	return &Limiter{wake: wake, places: map[Reader]*listPlace{}}
}

// Acquire reports whether the driver may read a list of about that size now. If not,
// it is woken later, and has to ask again. It gives its place back by Leave.
func (l *Limiter) Acquire(reader Reader, rank Rank, bytes int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	place, ok := l.places[reader]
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
	if place.state == placeWaiting {
		place.bytes = bytes // A read of the connections may have become one of both lists.
	}
	l.grant(reader)
	return place.state != placeWaiting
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
		l.reading--
		l.bytes -= place.bytes
	case placeSlow:
		l.slow--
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
		if place == nil || l.reading > 0 && (l.reading >= maxLists || l.bytes+place.bytes > maxListBytes) {
			return
		}
		place.state = placeReading
		l.reading++
		l.bytes += place.bytes
		place.timer = time.AfterFunc(listTime, func() { l.slowDown(place) })
		if place.reader != asking {
			l.wake(place.reader.NodeID)
		}
	}
}

// next returns who waits longest of the most urgent.
func (l *Limiter) next() *listPlace {
	for rank := range rankCount {
		for len(l.lines[rank]) > 0 {
			first := l.lines[rank][0]
			if first.state == placeWaiting && first.rank == rank {
				return first
			}
			l.lines[rank][0] = nil
			l.lines[rank] = l.lines[rank][1:]
		}
	}
	return nil
}

// slowDown makes room for another list behind one that takes long.
func (l *Limiter) slowDown(place *listPlace) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if place.state != placeReading {
		return
	}
	if l.slow >= maxSlowLists {
		place.timer.Reset(listTime)
		return
	}
	place.state = placeSlow
	l.slow++
	l.reading--
	l.bytes -= place.bytes
	l.grant(Reader{})
}
