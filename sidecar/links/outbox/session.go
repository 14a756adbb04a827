package outbox

import (
	"container/list"
	"time"
)

// sessionOverhead and messageOverhead are charged for the structs that track a session and a message,
// so that tiny messages cannot exceed the bounds.
const sessionOverhead, messageOverhead = 256, 64

// message is a waiting message. Its bytes are in its session's fifo.
type message struct {
	// size counts the bytes that are stored: none that have been handed on, or are still to arrive.
	size      int
	arrivedAt time.Time
}

// session has the waiting messages of one session of SLIM, oldest first.
type session struct {
	id       uint32
	messages []message
	bytes    fifo
	// hasBegun is true while the first message is partly handed on. That message cannot be dropped.
	hasBegun bool
	// balance is how many bytes the session may still send in its turn. A long message makes it negative.
	balance int

	// charged is the memory that the queue has counted for the session.
	charged int
	// turn and heapIndex are the session's places in queue.turns and queue.bySize.
	turn      *list.Element
	heapIndex int
}

func (s *session) memory() int {
	if len(s.messages) == 0 {
		return 0
	}
	return sessionOverhead + len(s.messages)*messageOverhead + len(s.bytes.blocks)*blockBytes
}

// droppableBytes returns the size of the messages of which nothing has been handed on.
func (s *session) droppableBytes() int {
	if s.hasBegun {
		return s.bytes.length - s.messages[0].size
	}
	return s.bytes.length
}

// sessionHeap is a heap.Interface whose first session has the most droppable bytes.
type sessionHeap []*session

func (h sessionHeap) Len() int           { return len(h) }
func (h sessionHeap) Less(i, j int) bool { return h[i].droppableBytes() > h[j].droppableBytes() }

func (h sessionHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapIndex, h[j].heapIndex = i, j
}

func (h *sessionHeap) Push(x any) {
	s := x.(*session)
	s.heapIndex, *h = len(*h), append(*h, s)
}

func (h *sessionHeap) Pop() any {
	last := len(*h) - 1
	s := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return s
}
