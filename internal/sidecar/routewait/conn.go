package routewait

import (
	"net"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/sidecar/messages"
)

const (
	// maxHandshakeBytes bounds a message that may wait. A longer one passes as it comes.
	maxHandshakeBytes = 16 << 10
	// writeTimeout ends a link that does not take a released message.
	writeTimeout = time.Minute
)

// conn is one direction of a link. Each byte that is written to it is passed on once, so the credit of both
// nodes stays right.
type conn struct {
	net.Conn
	stage      *Stage
	reverse    *conn
	leavesNode bool
	contain    func(run func())

	// mu is held during a write, so that a released message does not get into the middle of one.
	mu     sync.Mutex
	reader *messages.Reader

	// The stage's lock guards these. released has the messages whose wait is over, and keptBytes counts them too.
	released  []byte
	keptBytes int
}

// Wrap returns the two ends of a link as ones whose writes may be delayed. Each goroutine that writes a
// released message runs within contain, which may recover its panic.
func (s *Stage) Wrap(line, node net.Conn, contain func(run func())) (_, _ net.Conn) {
	toLine := &conn{Conn: line, stage: s, contain: contain, leavesNode: true}
	toNode := &conn{Conn: node, stage: s, contain: contain, reverse: toLine}
	toLine.reverse = toNode
	toLine.reader, toNode.reader = messages.OfServer(toLine.hooks()), messages.OfClient(toNode.hooks())
	return toLine, toNode
}

func (c *conn) hooks() messages.Hooks {
	return messages.Hooks{
		Ignores: isData,
		Judge: func(head messages.Head) (messages.Verdict, error) {
			if head.Kind == messages.Publish && head.Size <= maxHandshakeBytes {
				return messages.Gathered, nil
			}
			return messages.Passed, nil
		},
		Unreadable: func(error) error { return nil },
		Keep: func(message []byte) bool {
			h, ok := readHandshake(message)
			return ok && c.stage.keep(c, &h, message)
		},
		Ending: func() {
			c.stage.releaseAllOf(c)
			c.putBack()
		},
	}
}

func (c *conn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return messages.Forward(c.Conn, p, c.read)
}

func (c *conn) read(p []byte, out *messages.Output) ([]byte, error) {
	return c.reader.Read(p, true, out)
}

// hasRoom needs both locks.
func (c *conn) hasRoom(bytes int) bool { return c.keptBytes+c.reader.Returned()+bytes <= maxKeptBytes }

// passLater needs the stage's lock, and so leaves the write to another goroutine.
func (c *conn) passLater(message []byte) {
	if len(c.released) == 0 {
		go c.contain(c.passReleased)
	}
	c.released = append(c.released, message...)
}

func (c *conn) passReleased() {
	c.mu.Lock()
	defer c.mu.Unlock()
	passed := false
	defer func() {
		if !passed { // Nothing may follow a part of a frame.
			_ = c.Close()
		}
	}()
	c.putBack()
	_ = c.SetWriteDeadline(time.Now().Add(writeTimeout)) // It fails only if the write will.
	_, err := messages.Forward(c.Conn, nil, c.read)
	passed = err == nil
}

// putBack hands the released messages to the reader. It needs c.mu.
func (c *conn) putBack() {
	c.stage.mu.Lock()
	defer c.stage.mu.Unlock()
	c.reader.PutBack(c.released)
	c.keptBytes -= len(c.released)
	c.released = nil
}
