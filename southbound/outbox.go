package southbound

import (
	"context"
	"slices"
	"sync"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// outboxMessages bounds what waits for a node that does not read.
const outboxMessages = 64

// outbox is the bounded queue of one stream. A goroutine empties it, and runs only while
// something waits: most nodes of a fleet are sent nothing most of the time.
type outbox struct {
	// send blocks, for a node that does not read, until the RPC ends.
	send func(*controllerpb.ControlMessage) error

	mu      sync.Mutex
	queue   []outgoing
	writing bool // stays set when the stream has ended
}

// outgoing is a message, or a mark that all before it was handed to gRPC.
type outgoing struct {
	message *controllerpb.ControlMessage
	handed  func() // called before the message is given to gRPC; nil: nobody cares
	passed  chan<- struct{}
}

// offer never blocks: a message that finds the queue full is dropped.
func (o *outbox) offer(message *controllerpb.ControlMessage) { o.offerNoted(message, nil) }

// offerNoted is offer, and tells when the message's turn has come; false: the queue is
// full.
func (o *outbox) offerNoted(message *controllerpb.ControlMessage, handed func()) bool {
	return o.put(outgoing{message: message, handed: handed})
}

func (o *outbox) put(out outgoing) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.queue) >= outboxMessages && out.passed == nil {
		return false
	}
	o.queue = append(o.queue, out)
	if !o.writing {
		o.writing = true
		go o.write()
	}
	return true
}

// take returns what is next; false: the writer has to end.
func (o *outbox) take() (out outgoing, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.writing = len(o.queue) > 0; o.writing {
		out = o.queue[0]
		o.queue = slices.Delete(o.queue, 0, 1)
	}
	return out, o.writing
}

// flush waits until all that was offered before has been handed to gRPC, which
// sends it before the stream's status. It returns the context's error.
func (o *outbox) flush(ctx context.Context) error {
	passed := make(chan struct{})
	o.put(outgoing{passed: passed})
	select {
	case <-passed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// write sends until nothing waits or the stream ends.
func (o *outbox) write() {
	for out, ok := o.take(); ok; out, ok = o.take() {
		if out.passed != nil {
			close(out.passed)
			continue
		}
		if out.handed != nil {
			out.handed()
		}
		if o.send(out.message) != nil {
			return
		}
	}
}
