package guard

import (
	"errors"
	"io"
	"net"
	"sync"

	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

// errRefused ends a connection that the guard refuses. The refusal has already been counted.
var errRefused = errors.New("the guard has refused the connection")

// conn is a connection to the node that inspects the bytes which one neighbour sends. Only one
// goroutine at a time may write to it.
type conn struct {
	net.Conn
	// remote is the connection to the neighbour.
	remote io.Closer
	// onClose removes the connection from its Guard.
	onClose func()

	// mu guards the fields below. It is not held while a write to the node blocks.
	mu         sync.Mutex
	authorizer authorizer
	reader     *messages.Reader
	// stoppedParsing is true after a parse error or a refusal of the connection. No further message is inspected.
	stoppedParsing bool
}

func (c *conn) Write(p []byte) (int, error) { return messages.Forward(c.Conn, p, c.inspect) }

func (c *conn) Close() error {
	c.onClose()
	return c.Conn.Close()
}

func (c *conn) LinkID() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.authorizer.linkID
}

// inspect parses the neighbour's next bytes, and returns the bytes to write to the node.
func (c *conn) inspect(p []byte, out *messages.Output) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	mayChange := c.authorizer.enforced || c.reader.IsFiltering()
	if !c.stoppedParsing {
		passed, err := c.reader.Read(p, c.authorizer.enforced, out)
		if err == nil {
			return passed, nil
		}
		c.stoppedParsing = true
		c.authorizer.recordUnreadable(err)
	}
	if mayChange {
		return nil, errRefused
	}
	return p, nil
}

func (c *conn) authorize(head messages.MessageHead) (messages.Verdict, error) {
	passes, err := c.authorizer.authorize(head.Kind, head.Header, head.Size)
	if !passes {
		return messages.Blanked, err
	}
	return messages.Passed, nil
}

// setPolicy switches to another policy, and reports whether it has closed the connection as a result.
func (c *conn) setPolicy(policy *Policy, newRules bool) (ended bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// A tenant that has lost its last segment is commanded to close its links, but may not obey. So the
	// guard closes the connection itself.
	isShutOut := policy.enforces(c.authorizer.group) && c.authorizer.policy.hasSegment(c.authorizer.group) && !policy.hasSegment(c.authorizer.group)
	c.authorizer.setPolicy(policy)
	if offends := newRules && c.authorizer.recheckRecordedState(); !offends && !isShutOut {
		return false
	}
	c.stoppedParsing = true
	// Close both sides, since the connection's goroutines may be blocked on either.
	_, _ = c.Conn.Close(), c.remote.Close()
	return true
}
