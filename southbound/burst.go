package southbound

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// burstMessages come in a row, at least, when a node has dropped some: it queues
	// 128 for a stream, answers among them, and drops what comes then (protocol N8).
	burstMessages = 64
	// burstQuiet ends a burst.
	burstQuiet = time.Second
)

// burst notices when a node has said very much without a pause. One goroutine,
// the reader, calls begin and end around each message.
type burst struct {
	over     func()      // called from another goroutine when a burst has ended
	happened atomic.Bool // since the stream began

	mu    sync.Mutex
	count int
	last  time.Time   // when the last message was dealt with
	quiet *time.Timer // runs between the messages of a burst
}

// begin counts a message that was read. The time for which the reader was held
// up is no pause of the node's.
func (b *burst) begin() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.quiet != nil {
		b.quiet.Stop()
	}
	if time.Since(b.last) >= burstQuiet {
		b.count = 0
	}
	b.count++
}

// dropped makes a burst of the present message: this replica drops a part of it.
func (b *burst) dropped() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.count = burstMessages + 1
}

// end begins the wait for the next message.
func (b *burst) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last = time.Now()
	if b.count <= burstMessages {
		return
	}
	b.happened.Store(true)
	if b.quiet == nil {
		b.quiet = time.AfterFunc(burstQuiet, b.over)
	} else {
		b.quiet.Reset(burstQuiet)
	}
}

// tellBurst has the node's lists looked at, if it is still there.
func (st *stream) tellBurst() {
	s := st.service
	s.mu.Lock()
	session := st.name
	_, callable := s.sessions[session]
	s.mu.Unlock()
	if callable {
		st.service.sessionBurst(st.registration.nodeID, session)
	}
}
