package outbox

import (
	"encoding/binary"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/frames"
)

const (
	// nodeWindow is the node's flow-control window, for the connection and for its stream. A quarter of it
	// made a busy node pause so often that small messages cost a seventh more CPU time.
	nodeWindow = 1 << 20
	// holdInterval is how often a full outbox checks whether the node may go on.
	holdInterval = 10 * time.Millisecond
	// writeTimeout ends a connection that the node has stopped reading.
	writeTimeout = time.Minute
)

// siteCredit is the flow-control credit that the site has given, less what has been used.
type siteCredit struct {
	// The stream's credit is the sum of initialWindow, which the site may change, and stream.
	connection, initialWindow, stream int64
}

func (s *siteCredit) available() int {
	return int(max(0, min(s.connection, s.initialWindow+s.stream, frames.MaxWindow)))
}

func (s *siteCredit) spend(bytes int) {
	s.connection, s.stream = s.connection-int64(bytes), s.stream-int64(bytes)
}

// Write passes the site's frames to the node, but keeps the credit that they give.
func (c *Conn) Write(p []byte) (int, error) {
	c.writeLock <- struct{}{}
	defer func() { <-c.writeLock }()
	pooled := buffers.Get().(*[]byte)
	defer buffers.Put(pooled)
	out := (*pooled)[:0]
	err := c.fromSite.split(p, func(u unit) (err error) {
		if u.Type == frames.Data {
			out = u.appendTo(out)
			return nil
		}
		out, err = c.appendControl(out, u)
		return err
	})
	if *pooled = out; err == nil && len(out) > 0 {
		err = c.writeNode(out)
	}
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// appendControl acts on a unit of the site other than DATA, and appends to out what the node gets for it.
func (c *Conn) appendControl(out []byte, u unit) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.changed.Broadcast()
	switch {
	case u.Type == frames.WindowUpdate && u.Length == frames.IncrementBytes:
		switch credit := int64(binary.BigEndian.Uint32(u.payload()) & frames.MaxWindow); u.Stream {
		case 0:
			c.siteCredit.connection += credit
		case c.stream:
			c.siteCredit.stream += credit
		}
		return out, nil
	case u.Type == frames.Settings:
		c.keepInitialWindow(u.payload())
	case u.Type == frames.Headers && c.stream == 0:
		c.stream = u.Stream
		return appendCredit(u.appendTo(out), c.stream, nodeWindow-frames.InitialWindow), nil
	case u.Type == frames.Headers && u.Stream != c.stream:
		return out, errSecondStream
	case u.Type == frames.Reset && u.Stream == c.stream:
		c.discardOutbox()
	}
	return u.appendTo(out), nil
}

// keepInitialWindow records the stream's window that the site sets, and leaves the default in its place.
// Otherwise a site could stop the node with a small one.
func (c *Conn) keepInitialWindow(settings []byte) {
	for ; len(settings) >= frames.SettingBytes; settings = settings[frames.SettingBytes:] {
		if value := settings[2:]; binary.BigEndian.Uint16(settings) == frames.SettingInitialWindow {
			c.siteCredit.initialWindow = int64(binary.BigEndian.Uint32(value))
			binary.BigEndian.PutUint32(value, frames.InitialWindow)
		}
	}
}

// oweCredit records that the node has used credit. The goroutine that reads the node cannot give it
// back: a node that cannot write may stop reading, and the two would deadlock. The caller holds c.mu.
func (c *Conn) oweCredit(bytes int) {
	if c.owedCredit += bytes; c.owedCredit >= nodeWindow/2 && !c.isGivingCredit {
		c.isGivingCredit = true
		c.spawn(c.giveCredit)
	}
}

// giveCredit returns the credit that the node has used, once the outbox has room.
func (c *Conn) giveCredit() error {
	for c.queue.holdsBack() {
		time.Sleep(holdInterval)
	}
	c.writeLock <- struct{}{}
	defer func() { <-c.writeLock }()
	c.mu.Lock()
	update := appendCredit(nil, c.stream, c.owedCredit)
	c.owedCredit, c.isGivingCredit = 0, false
	c.mu.Unlock()
	return c.writeNode(update)
}

func appendCredit(out []byte, stream uint32, credit int) []byte {
	return frames.AppendWindowUpdate(frames.AppendWindowUpdate(out, 0, credit), stream, credit)
}

// writeNode writes whole frames to the node. The caller holds c.writeLock.
func (c *Conn) writeNode(p []byte) error {
	_ = c.SetWriteDeadline(time.Now().Add(writeTimeout)) // If SetWriteDeadline fails, the write fails too.
	_, err := c.Conn.Write(p)
	return err
}
