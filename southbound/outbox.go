package southbound

import (
	"context"
	"slices"
	"sync"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// outboxMessages bounds the messages queued for a node that does not read.
const outboxMessages = 64

// outbox is the bounded send queue of one stream. Its writer goroutine runs only while messages are
// queued, since most nodes of a fleet are sent nothing most of the time.
type outbox struct {
	// send writes a message to the stream. If the node does not read, it blocks until the RPC ends.
	send func(*controllerpb.ControlMessage) error

	mu      sync.Mutex
	queue   []outgoing
	writing bool // true while writeLoop runs, and for good once a send has failed
}

// outgoing is an entry of the outbox: a message, or a flush marker. A marker's channel is closed once
// all earlier messages have been handed to gRPC.
type outgoing struct {
	message *controllerpb.ControlMessage
	onSend  func() // called before the message is given to gRPC; may be nil
	flushed chan<- struct{}
}

// offer queues a message without blocking, and drops it if the queue is full.
func (o *outbox) offer(message *controllerpb.ControlMessage) { o.tryOffer(message, nil) }

// tryOffer queues a message without blocking, and returns false if the queue is full. onSend, if not
// nil, is called just before the message is given to gRPC.
func (o *outbox) tryOffer(message *controllerpb.ControlMessage, onSend func()) bool {
	return o.enqueue(outgoing{message: message, onSend: onSend})
}

func (o *outbox) enqueue(out outgoing) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.queue) >= outboxMessages && out.flushed == nil {
		return false
	}
	o.queue = append(o.queue, out)
	if !o.writing {
		o.writing = true
		go o.writeLoop()
	}
	return true
}

// dequeue returns the next entry. It returns false if the queue is empty, and the writer must then exit.
func (o *outbox) dequeue() (out outgoing, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.writing = len(o.queue) > 0; o.writing {
		out = o.queue[0]
		o.queue = slices.Delete(o.queue, 0, 1)
	}
	return out, o.writing
}

// flush waits until all queued messages have been handed to gRPC, which sends them before the stream's
// final status. It returns the context's error if that ends first.
func (o *outbox) flush(ctx context.Context) error {
	flushed := make(chan struct{})
	o.enqueue(outgoing{flushed: flushed})
	select {
	case <-flushed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// writeLoop sends messages until the queue is empty or the stream ends.
func (o *outbox) writeLoop() {
	for out, ok := o.dequeue(); ok; out, ok = o.dequeue() {
		if out.flushed != nil {
			close(out.flushed)
			continue
		}
		if out.onSend != nil {
			out.onSend()
		}
		if o.send(out.message) != nil {
			return
		}
	}
}
