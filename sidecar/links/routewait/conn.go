package routewait

import (
	"net"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/sidecar/links/echoes"
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

const (
	// maxHandshakeBytes bounds a message that may be delayed. A longer one is forwarded as it arrives.
	maxHandshakeBytes = 16 << 10
	// writeTimeout bounds the write of a released message. The link is closed if it expires. The
	// deadline is never cleared, which is harmless only because package pacing sets a new one before
	// each write.
	writeTimeout = time.Minute
)

// conn is one direction of a link. Each byte that is written to it is forwarded exactly once, so the
// flow-control credit of both nodes stays correct.
type conn struct {
	net.Conn
	stage         *Delayer
	reverse       *conn
	echoes        *echoes.Filter // shared with reverse
	isFromNode    bool
	runRecovering func(run func())

	// mu is held during a write, so that a released message is not inserted into the middle of one.
	mu     sync.Mutex
	reader *messages.Reader
	// The times in recentSenders count from openedAt. writeBeganAt is that of the current write.
	recentSenders recentSenders
	openedAt      time.Time
	writeBeganAt  time.Duration

	// releasedMessages has the messages whose wait is over, and that are not written yet. It is guarded
	// by Delayer.mu.
	releasedMessages []byte
	// chargedBytes is the memory used by this direction's delayed and released messages, and by the
	// structs that track them. It is guarded by Delayer.mu.
	chargedBytes int
}

// Wrap wraps the two ends of a link, so that messages written to them can be delayed, and echoes are
// dropped. Each goroutine that writes a released message runs within runRecovering, which may recover its panic.
func (s *Delayer) Wrap(remote, node net.Conn, runRecovering func(run func())) (_, _ net.Conn) {
	filter, now := echoes.NewFilter(), time.Now()
	toRemote := &conn{Conn: remote, stage: s, echoes: filter, runRecovering: runRecovering, openedAt: now, isFromNode: true}
	toNode := &conn{Conn: node, stage: s, echoes: filter, runRecovering: runRecovering, openedAt: now, reverse: toRemote}
	toRemote.reverse = toNode
	toRemote.reader, toNode.reader = messages.NewServerReader(toRemote.hooks()), messages.NewClientReader(toNode.hooks())
	return toRemote, toNode
}

func (c *conn) hooks() messages.Hooks {
	return messages.Hooks{
		// An echo takes the slow path, on which it can be blanked. So does a message that may have to wait.
		SkipsParsing: func(message []byte) bool {
			p, ok := messages.ReadPublication(message)
			if !ok || p.Type.IsCommand() {
				return !ok
			}
			_, mayWait := c.mayBeRestored(&p)
			return !mayWait && !c.isEcho(&p)
		},
		Decide: func(head messages.MessageHead) (messages.Verdict, error) {
			switch {
			case head.Kind != messages.Publish:
				return messages.Passed, nil
			case head.Size <= maxHandshakeBytes:
				return messages.Buffered, nil
			}
			return messages.Previewed, nil
		},
		Blanks: func(start []byte) bool {
			p, ok := messages.ReadPublication(start)
			if !ok || c.dropsEcho(&p) {
				return ok
			}
			c.delayIfRestored(&p, nil)
			return false
		},
		OnUnreadable: func(error) error { return nil },
		Withhold: func(message []byte) bool {
			p, ok := messages.ReadPublication(message)
			if !ok {
				return false
			}
			if c.dropsEcho(&p) {
				messages.Blank(message)
				return false
			}
			h, ok := handshakeOf(&p)
			return ok && c.stage.maybeDelay(c, &h, message) || c.delayIfRestored(&p, message)
		},
		OnStreamEnd: func() {
			c.stage.releaseAllOf(c)
			c.reinsertReleased()
		},
	}
}

// isEcho shows a publication to the link's filter, and reports whether it is an echo.
func (c *conn) isEcho(p *messages.Publication) bool {
	if c.isFromNode {
		return c.echoes.IsEcho(p)
	}
	c.echoes.ObserveIncoming(p)
	return false
}

// dropsEcho is isEcho for a caller that then blanks the message. It counts the echo.
func (c *conn) dropsEcho(p *messages.Publication) bool {
	if !c.isEcho(p) {
		return false
	}
	c.stage.mu.Lock()
	defer c.stage.mu.Unlock()
	c.stage.counts.Echoes++
	return true
}

func (c *conn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writeBeganAt = time.Since(c.openedAt)
	return messages.Forward(c.Conn, p, c.read)
}

func (c *conn) read(p []byte, out *messages.Output) ([]byte, error) {
	return c.reader.Read(p, true, out)
}

// hasCapacity reports whether this many more bytes fit within the link's memory limit for delayed
// messages. The caller holds c.mu and Delayer.mu.
func (c *conn) hasCapacity(bytes int) bool {
	return c.chargedBytes+c.reader.BytesToReinsert()+bytes <= maxDelayedBytes
}

// queueReleased queues a message whose wait is over. The caller holds Delayer.mu, so another goroutine
// does the write.
func (c *conn) queueReleased(message []byte) {
	if len(c.releasedMessages) == 0 {
		go c.runRecovering(c.writeReleased)
	}
	c.releasedMessages = append(c.releasedMessages, message...)
}

func (c *conn) writeReleased() {
	c.mu.Lock()
	defer c.mu.Unlock()
	passed := false
	defer func() {
		if !passed { // Close the link, since a failed write may have left a partial frame.
			_ = c.Close()
		}
	}()
	c.reinsertReleased()
	_ = c.SetWriteDeadline(time.Now().Add(writeTimeout)) // If SetWriteDeadline fails, the write fails too.
	_, err := messages.Forward(c.Conn, nil, c.read)
	passed = err == nil
}

// reinsertReleased passes the messages whose wait is over to the reader, which inserts them into the
// stream. The caller holds c.mu.
func (c *conn) reinsertReleased() {
	c.stage.mu.Lock()
	defer c.stage.mu.Unlock()
	c.reader.Reinsert(c.releasedMessages)
	c.chargedBytes -= len(c.releasedMessages)
	c.releasedMessages = nil
}
