package traffic

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// conn is a neighbour's connection, above TLS. One goroutine reads it, and one at a time writes.
type conn struct {
	net.Conn
	socket net.Conn
	// writing says that a write has not returned.
	writing atomic.Bool

	mu       sync.Mutex
	exchange *exchange
	heardAt  time.Time
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.follow(received, p[:n])
	return n, err
}

func (c *conn) Write(p []byte) (int, error) {
	c.follow(sent, p)
	c.writing.Store(true)
	defer c.writing.Store(false)
	return c.Conn.Write(p)
}

func (c *conn) follow(way direction, p []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.exchange.follow(way, p)
	if way == received {
		c.heardAt = time.Now()
	}
}

// wasHeardWithin also counts the acknowledgements of TCP. A node pings only while it reads nothing, so a site
// that only listens sends nothing else.
func (c *conn) wasHeardWithin(limit time.Duration) bool {
	c.mu.Lock()
	heardAt := c.heardAt
	c.mu.Unlock()
	if time.Since(heardAt) < limit {
		return true
	}
	age, known := sinceLastAck(c.socket)
	return known && age < limit
}

// addTo adds the present state of the connection to a look at its neighbour.
func (c *conn) addTo(l *look) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for way := range l.flows {
		flow := &l.flows[way]
		flow.totals.add(c.exchange.sides[way].totals)
		flow.starved = flow.starved || c.exchange.isStarved(direction(way))
	}
	l.flows[sent].blocked = l.flows[sent].blocked || c.writing.Load()
}
