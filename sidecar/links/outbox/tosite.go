package outbox

import (
	"io"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/frames"
)

// The caller of Read writes the result to the site, and a slow or dead line blocks that write. Another
// goroutine then reads the node into the outbox. It begins after busyReadAheadDelay if the node had
// more to read, and else after idleReadAheadDelay, so that a stream of small messages fires no timer.
const busyReadAheadDelay, idleReadAheadDelay = 2 * time.Millisecond, 100 * time.Millisecond

// quietReadAheadDelay applies if two reads in a row have had only pings. The first write has then found room,
// so the second hardly ever blocks. The delay outlasts the default 3 s between two pings: a timer that
// fired after each ping would cost an idle hub a fifth more CPU time.
const quietReadAheadDelay = 4 * time.Second

// pingBytes is the size of a ping, and of the answer to one.
const pingBytes = frames.HeaderBytes + 8

// Read returns the next frames for the site. p must be longer than a frame's header.
func (c *Conn) Read(p []byte) (int, error) {
	if len(p) <= frames.HeaderBytes {
		return 0, io.ErrShortBuffer
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isCallerAway = false
	n := c.handOn(p)
	for n == 0 {
		switch {
		case c.err != nil && !c.hasBacklog:
			return 0, c.err
		case c.hasBacklog || c.isNodeRead:
			c.startReadingAhead()
			c.changed.Wait()
		default:
			n = c.readDirectly(p)
		}
		n += c.handOn(p[n:])
	}
	c.isCallerAway = true
	hasOnlyPings := n == pingBytes || n == 2*pingBytes
	isQuiet := hasOnlyPings && c.hadOnlyPings
	c.hadOnlyPings = hasOnlyPings
	switch {
	case c.hasBacklog:
		c.startReadingAhead()
	case n >= len(p)-frames.HeaderBytes:
		c.readAhead.Reset(busyReadAheadDelay)
	case isQuiet:
		c.readAhead.Reset(quietReadAheadDelay)
	default:
		c.readAhead.Reset(idleReadAheadDelay)
	}
	return n, nil
}

func (c *Conn) readAheadIfCallerIsAway() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isCallerAway {
		c.startReadingAhead()
	}
}

// handOn fills p with the frames that wait, as far as the site's credit allows. The caller holds c.mu.
func (c *Conn) handOn(p []byte) int {
	n := c.handOnControl(p)
	for c.hasBacklog && len(c.control) == 0 {
		payload := p[min(n+frames.HeaderBytes, len(p)):]
		var size int
		size, c.hasBacklog = c.queue.read(payload[:min(len(payload), frames.MaxFrameBytes, c.siteCredit.available())])
		if size == 0 {
			break
		}
		frames.Header{Length: size, Type: frames.Data, Stream: c.stream}.AppendTo(p[:n])
		c.siteCredit.spend(size)
		n += frames.HeaderBytes + size
	}
	if !c.hasBacklog && len(c.ending) > 0 {
		c.control, c.ending = append(c.control, c.ending...), nil
		n += c.handOnControl(p[n:])
	}
	return n
}

func (c *Conn) handOnControl(p []byte) int {
	n := copy(p, c.control)
	c.control = append(c.control[:0], c.control[n:]...)
	return n
}
