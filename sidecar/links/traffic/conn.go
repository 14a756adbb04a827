package traffic

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slim-cp/slim-cp/sidecar/links/outbox"
)

// conn is a neighbour's connection above TLS, whose traffic is counted. One goroutine reads it, and one
// at a time writes.
type conn struct {
	net.Conn
	socket      net.Conn
	outboxState func() outbox.State
	// writing is true while a write is in progress.
	writing atomic.Bool

	mu         sync.Mutex
	tracker    *connTracker
	receivedAt time.Time
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.observe(received, p[:n])
	return n, err
}

func (c *conn) Write(p []byte) (int, error) {
	c.observe(sent, p)
	c.writing.Store(true)
	defer c.writing.Store(false)
	return c.Conn.Write(p)
}

func (c *conn) observe(dir direction, p []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tracker.observe(dir, p)
	if dir == received {
		c.receivedAt = time.Now()
	}
}

// wasAliveWithin reports whether data or a TCP acknowledgement has arrived within limit.
// Acknowledgements count because a node that only receives sends nothing else: it pings only while it
// reads nothing.
func (c *conn) wasAliveWithin(limit time.Duration) bool {
	c.mu.Lock()
	heardAt := c.receivedAt
	c.mu.Unlock()
	if time.Since(heardAt) < limit {
		return true
	}
	age, known := sinceLastAck(c.socket)
	return known && age < limit
}

// addToSample adds the connection's current totals and state to a sample of its neighbour.
func (c *conn) addToSample(l *neighbourSample) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for dir := range l.totals {
		l.totals[dir].add(c.tracker.directions[dir].totals)
	}
	l.isStarved = l.isStarved || c.tracker.isLowOnCredit(received)
	l.outbox.Add(c.outboxState())
}
