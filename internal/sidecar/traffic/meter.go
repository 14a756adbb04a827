package traffic

import (
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// keepTotals is how long the totals of a neighbour outlast its last connection.
const keepTotals = time.Hour

// Meter follows the connections of all neighbours. Create it with NewMeter. It has a goroutine only
// while it has connections.
type Meter struct {
	log hclog.Logger

	mu         sync.Mutex
	neighbours map[string]*neighbour // by group
	// open counts the connections, and idle is closed when the last one has gone.
	open int
	idle chan struct{}
}

type neighbour struct {
	conns []*conn
	// ended has the totals of the connections that have ended, and the time of the last end.
	ended look
	// history is empty while there is no connection.
	history history
}

// NewMeter returns a meter without connections.
func NewMeter(log hclog.Logger) *Meter { return &Meter{log: log, neighbours: map[string]*neighbour{}} }

// Follow returns the connection of a neighbour as one that is counted. The socket is the one below the
// line's TLS. The caller calls end once, when the connection has ended.
func (m *Meter) Follow(line, socket net.Conn, group string) (counted net.Conn, end func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.neighbours[group]
	if n == nil {
		n = &neighbour{}
		m.neighbours[group] = n
	}
	if len(n.conns) == 0 {
		n.history.add(n.look())
	}
	c := &conn{Conn: line, socket: socket, exchange: newExchange(), heardAt: time.Now()}
	n.conns = append(n.conns, c)
	if m.open++; m.open == 1 {
		m.idle = make(chan struct{})
		go m.keepLooking(m.idle)
	}
	return c, func() { m.leave(group, c) }
}

func (m *Meter) leave(group string, c *conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.neighbours[group]
	c.addTo(&n.ended)
	n.ended.at = time.Now()
	if n.conns = slices.DeleteFunc(n.conns, func(other *conn) bool { return other == c }); len(n.conns) == 0 {
		if slices.Contains(n.history.congestion[:], slimcppb.Congestion_CONGESTION_NOT_TAKEN) {
			m.log.Info("the stall of a group has ended with its connection", "group", group)
		}
		n.history = history{}
	}
	if m.open--; m.open == 0 {
		close(m.idle)
	}
}

func (m *Meter) keepLooking(idle <-chan struct{}) {
	for ticks := time.Tick(lookPeriod); ; {
		select {
		case <-idle:
			return
		case <-ticks:
			m.lookAtAll()
		}
	}
}

func (m *Meter) lookAtAll() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for group, n := range m.neighbours {
		if len(n.conns) > 0 {
			before := n.history.congestion
			n.history.add(n.look())
			m.logChanges(group, before, n.history.congestion)
		} else if time.Since(n.ended.at) > keepTotals {
			delete(m.neighbours, group)
		}
	}
}

func (n *neighbour) look() look {
	l := look{at: time.Now()}
	for way := range l.flows {
		l.flows[way].totals = n.ended.flows[way].totals
	}
	for _, c := range n.conns {
		c.addTo(&l)
	}
	return l
}

// logChanges tells of a stall also at a hub that reaches no replica.
func (m *Meter) logChanges(group string, before, now [2]slimcppb.Congestion) {
	const notTaken = slimcppb.Congestion_CONGESTION_NOT_TAKEN
	for way, words := range [...]struct{ begins, ends string }{
		received: {"the messages of a group wait, since the node does not take them", "the node takes the messages of a group again"},
		sent:     {"a group does not take its messages", "a group takes its messages again"},
	} {
		switch was, is := before[way] == notTaken, now[way] == notTaken; {
		case is && !was:
			m.log.Warn(words.begins, "group", group)
		case was && !is:
			m.log.Info(words.ends, "group", group)
		}
	}
}

// Report returns the traffic of each connected neighbour, as of the latest look.
func (m *Meter) Report() *slimcppb.TrafficReport {
	m.mu.Lock()
	defer m.mu.Unlock()
	report := &slimcppb.TrafficReport{}
	for _, group := range slices.Sorted(maps.Keys(m.neighbours)) {
		if n := m.neighbours[group]; len(n.conns) > 0 {
			report.Neighbours = append(report.Neighbours, &slimcppb.NeighbourTraffic{
				Group: group, Received: n.history.flow(received), Sent: n.history.flow(sent),
			})
		}
	}
	return report
}

// IsMostlySilent reports whether more than half of the connected neighbours have not been heard for a time.
func (m *Meter) IsMostlySilent(limit time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	heard, silent := 0, 0
	for _, n := range m.neighbours {
		if slices.ContainsFunc(n.conns, func(c *conn) bool { return c.wasHeardWithin(limit) }) {
			heard++
		} else if len(n.conns) > 0 {
			silent++
		}
	}
	return silent > heard
}
