package outbox

import (
	"container/list"
	"time"

	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

const (
	// sessionOverhead and messageOverhead are charged for the structs that track a session with its
	// sender, and a message, so that tiny messages cannot exceed the bounds.
	sessionOverhead, messageOverhead = 512, 64
	// maxHeadBytes bounds the beginning of a message in which its session's id is looked for. The
	// sender's token comes first, and has a few KB at most.
	maxHeadBytes = 32 << 10
	// noSession stands for the session of all messages that have none, such as a link's negotiation.
	noSession sessionID = -1
)

// sessionID is the id of a session of SLIM, which is the same for all its members.
type sessionID int64

// sessionOf returns the session of a message, of which head is the beginning. isKnown is false if that
// shows none.
func sessionOf(head []byte) (_ sessionID, isKnown bool) {
	if p, ok := readHead(head); ok {
		return sessionID(p.SessionID), true
	}
	return noSession, false
}

// senderName is the name of a service, without an instance id, as the hashes of its three components.
type senderName = [3]uint64

// senderOf returns the service that has sent a message, or the zero name if head shows none.
func senderOf(head []byte) senderName {
	p, _ := readHead(head)
	routing, _ := p.Routing()
	name, _ := routing.Source.Decode()
	return name.Hashes
}

func readHead(head []byte) (_ messages.Publication, ok bool) {
	if len(head) <= messages.PrefixBytes {
		return messages.Publication{}, false
	}
	return messages.ReadPublication(head[:min(len(head), maxHeadBytes)])
}

// message is a waiting message. Its bytes are in its session's fifo.
type message struct {
	// size counts the bytes that are stored: none that have been handed on, or are still to arrive.
	size      int
	arrivedAt time.Time
}

// session has the waiting messages of one session of SLIM, oldest first. Its weight is droppableMemory.
type session struct {
	rank
	id       sessionID
	sender   *sender
	messages []message
	bytes    fifo
	// hasBegun is true while the first message is partly handed on. That message cannot be dropped.
	hasBegun bool
	// turn is the session's place in queue.turns. balance is how many bytes it may still send in its
	// turn; a long message makes that negative.
	turn    *list.Element
	balance int
	// charged is the memory that the queue has counted for the session.
	charged int
}

func (s *session) memory() int {
	if len(s.messages) == 0 {
		return 0
	}
	return sessionOverhead + len(s.messages)*messageOverhead + len(s.bytes.blocks)*blockBytes
}

// droppableMemory is the memory of the messages of which nothing has been handed on.
func (s *session) droppableMemory() int {
	switch {
	case !s.hasBegun:
		return s.memory()
	case len(s.messages) == 1:
		return 0
	}
	return s.memory() - s.messages[0].size
}

// sender has the sessions in which one service has sent the first waiting message. Its weight is the sum
// of theirs, so that a client which floods with many small sessions loses its own messages.
type sender struct {
	rank
	name     senderName
	sessions ranking[*session]
}
