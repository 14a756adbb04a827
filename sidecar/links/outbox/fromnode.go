package outbox

import (
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/frames"
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

// bufferBytes is the size of a read ahead, and of most writes to the node at most.
const bufferBytes = 64 << 10

// buffers pools the buffers for reads ahead and for writes in progress, so that an idle link needs none.
var buffers = sync.Pool{New: func() any { return new(make([]byte, bufferBytes)) }}

// readDirectly reads the node into p, and returns how many bytes at its start are ready for the site.
// The others wait. The caller holds c.mu, and has handed on all that waited.
func (c *Conn) readDirectly(p []byte) int {
	// The rest of a frame gets a header of its own. With room for that, the messages stay where they are.
	in, out := p, p[:0]
	if c.fromNode.inFrame {
		in = p[frames.HeaderBytes:]
	}
	c.isNodeRead = true
	n, err := c.readNode(in)
	c.isNodeRead = false
	if err == nil {
		isNext := true
		err = c.fromNode.split(in[:n], func(u unit) error {
			if isNext && c.mayPass(u) {
				c.pass(u.bytes)
				out = u.appendTo(out)
				return nil
			}
			isNext = isNext && u.Type == frames.WindowUpdate // Messages may overtake credit, which a busy node gives often.
			return c.keep(u)
		})
	}
	if err != nil {
		c.fail(err)
	}
	return len(out)
}

// readNode reads the node, and releases c.mu meanwhile.
func (c *Conn) readNode(p []byte) (int, error) {
	c.mu.Unlock()
	defer c.mu.Lock()
	return c.Conn.Read(p)
}

// awaitMemory waits while the outbox must not grow, and releases c.mu meanwhile.
func (c *Conn) awaitMemory() {
	c.mu.Unlock()
	defer c.mu.Lock()
	for c.queue.mustNotGrow() {
		time.Sleep(holdInterval)
	}
}

// mayPass reports whether a unit has bytes of messages for which the site has given credit.
func (c *Conn) mayPass(u unit) bool {
	isMessages := u.Type == frames.Data && u.Stream == c.stream && !u.EndsStream()
	return isMessages && u.Length <= c.siteCredit.available()
}

// pass accounts for bytes of messages that go to the site at once.
func (c *Conn) pass(data []byte) {
	c.siteCredit.spend(len(data))
	c.oweCredit(len(data))
	for len(data) > 0 {
		_, data = c.boundaries.Next(data)
	}
}

// keep stores a unit for the site: its messages in the queue, and other frames beside it.
func (c *Conn) keep(u unit) error {
	if u.Type == frames.Data {
		if u.Stream != c.stream {
			return errSecondStream
		}
		c.oweCredit(u.Length)
		for data := u.bytes; len(data) > 0; {
			var part messages.Part
			part, data = c.boundaries.Next(data)
			c.queue.add(part)
			c.hasBacklog = true
		}
		u.Length, u.bytes = 0, nil
	}
	switch {
	case u.EndsStream() || u.Type == frames.Reset:
		c.ending = u.appendTo(c.ending)
		c.limitDrain()
	case u.Type != frames.Data:
		c.control = u.appendTo(c.control)
	}
	if len(c.control)+len(c.ending) > maxControlBytes {
		return errControlBytes
	}
	return nil
}

// startReadingAhead starts a goroutine that reads the node into the outbox, unless the node is being
// read. The caller holds c.mu.
func (c *Conn) startReadingAhead() {
	if !c.isNodeRead && c.err == nil {
		c.isNodeRead = true
		c.spawn(c.readAheadOfCaller)
	}
}

// readAheadOfCaller reads the node until the caller of Read has caught up.
func (c *Conn) readAheadOfCaller() error {
	pooled := buffers.Get().(*[]byte)
	defer buffers.Put(pooled)
	buffer := (*pooled)[:bufferBytes]
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		if c.hasBacklog {
			c.awaitMemory()
		}
		n, err := c.readNode(buffer)
		hasCaughtUp := !c.isCallerAway && !c.hasBacklog
		if err == nil {
			err = c.fromNode.split(buffer[:n], c.keep)
		}
		c.changed.Broadcast()
		if err != nil {
			return err
		}
		if hasCaughtUp {
			c.isNodeRead = false
			return nil
		}
	}
}
