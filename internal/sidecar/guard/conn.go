package guard

import (
	"errors"
	"io"
	"net"
	"sync"

	"github.com/slim-cp/slim-cp/internal/sidecar/messages"
)

// errRefused ends a connection whose refusal has been counted.
var errRefused = errors.New("the guard has refused the connection")

// conn is a connection to the node, to which the bytes of one neighbour are written by one goroutine at a time.
type conn struct {
	net.Conn
	// line is the neighbour's side of the connection.
	line io.Closer
	// leave is called by Close.
	leave func()

	// mu is not held while a write waits for the node.
	mu      sync.Mutex
	conduct conduct
	reader  *messages.Reader
	// lost says that some bytes could not be parsed, so that no further message is judged.
	lost bool
}

func (c *conn) Write(p []byte) (int, error) { return messages.Forward(c.Conn, p, c.inspect) }

func (c *conn) Close() error {
	c.leave()
	return c.Conn.Close()
}

// inspect returns what the node gets for some bytes.
func (c *conn) inspect(p []byte, out *messages.Output) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	mayChange := c.conduct.enforced || c.reader.Filters()
	if !c.lost {
		passed, err := c.reader.Read(p, c.conduct.enforced, out)
		if err == nil {
			return passed, nil
		}
		c.lost = true
		c.conduct.fail(err)
	}
	if mayChange {
		return nil, errRefused
	}
	return p, nil
}

func (c *conn) judge(head messages.Head) (messages.Verdict, error) {
	passes, err := c.conduct.judge(head.Kind, head.Header, head.Size)
	if !passes {
		return messages.Blanked, err
	}
	return messages.Passed, nil
}

// adopt takes another policy, and reports whether that has ended the connection.
func (c *conn) adopt(policy *Policy, newRules bool) (ended bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// A tenant that has lost its last segment is told to hang up, but need not obey.
	isShutOut := policy.enforces(c.conduct.group) && c.conduct.policy.hasSegment(c.conduct.group) && !policy.hasSegment(c.conduct.group)
	c.conduct.adopt(policy)
	if offends := newRules && c.conduct.review(); !offends && !isShutOut {
		return false
	}
	c.lost = true
	// Either side may be what the connection's goroutines wait for.
	_, _ = c.Conn.Close(), c.line.Close()
	return true
}
