package traffic

import (
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/outbox"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// totalsLifetime is how long a neighbour's totals are kept after its last connection has ended.
const totalsLifetime = time.Hour

// Meter counts the traffic on the connections of all neighbours. Create it with NewMeter. It runs a
// goroutine only while it has connections.
type Meter struct {
	log hclog.Logger

	mu         sync.Mutex
	neighbours map[string]*neighbour // by group
	// openConns counts the tracked connections. idle is closed when the last one ends.
	openConns int
	idle      chan struct{}
}

type neighbour struct {
	conns []*conn
	// endedConnTotals has the totals of the connections that have ended, and the time at which the last one did.
	endedConnTotals neighbourSample
	// history is empty while there is no connection.
	history sampleHistory
	drops   recentDrops
	// stalls says, by direction, whether the log has the start of a stall and not its end.
	stalls [2]bool
}

// NewMeter returns a meter without connections.
func NewMeter(log hclog.Logger) *Meter { return &Meter{log: log, neighbours: map[string]*neighbour{}} }

// Track wraps a neighbour's TLS connection, so that its traffic is counted. socket is the connection
// below TLS, and outboxState describes the link's outbox. The caller calls end once, when it has closed that outbox.
func (m *Meter) Track(secured, socket net.Conn, group string, outboxState func() outbox.State) (counted net.Conn, end func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.neighbours[group]
	if n == nil {
		n = &neighbour{}
		m.neighbours[group] = n
	}
	if len(n.conns) == 0 {
		n.history.add(n.takeSample())
	}
	c := &conn{Conn: secured, socket: socket, outboxState: outboxState, tracker: newConnTracker(), receivedAt: time.Now()}
	n.conns = append(n.conns, c)
	if m.openConns++; m.openConns == 1 {
		m.idle = make(chan struct{})
		go m.sampleLoop(m.idle)
	}
	return c, func() { m.untrack(group, c) }
}

func (m *Meter) untrack(group string, c *conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.neighbours[group]
	c.addToSample(&n.endedConnTotals)
	n.endedConnTotals.at = time.Now()
	if lost := c.outboxState().Lost; lost > 0 {
		m.log.Warn("messages that waited for a group are lost with its connection", "group", group, "messages", lost)
	}
	n.conns = slices.DeleteFunc(n.conns, func(other *conn) bool { return other == c })
	m.recordDrops(group, n, n.takeSample())
	if len(n.conns) == 0 {
		if n.stalls[received] || n.stalls[sent] {
			m.log.Info("the stall of a group has ended with its connection", "group", group)
		}
		n.history, n.stalls = sampleHistory{}, [2]bool{}
	}
	if m.openConns--; m.openConns == 0 {
		close(m.idle)
	}
}

func (m *Meter) sampleLoop(idle <-chan struct{}) {
	for ticks := time.Tick(sampleInterval); ; {
		select {
		case <-idle:
			return
		case <-ticks:
			m.sampleAll()
		}
	}
}

func (m *Meter) sampleAll() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for group, n := range m.neighbours {
		if len(n.conns) > 0 {
			n.history.add(n.takeSample())
			m.logStallChanges(group, n)
			m.recordDrops(group, n, n.history.latest())
		} else if time.Since(n.endedConnTotals.at) > totalsLifetime {
			delete(m.neighbours, group)
		}
	}
}

func (n *neighbour) takeSample() neighbourSample {
	l := neighbourSample{at: time.Now(), totals: n.endedConnTotals.totals}
	l.outbox.Dropped = n.endedConnTotals.outbox.Dropped
	for _, c := range n.conns {
		c.addToSample(&l)
	}
	return l
}

// logStallChanges logs the start and end of a stall, so that it is visible even at a hub that reaches no replica.
func (m *Meter) logStallChanges(group string, n *neighbour) {
	before, waiting := n.stalls, n.history.latest().outbox
	n.stalls[received] = n.history.congestion[received] == slimcppb.Congestion_CONGESTION_NOT_TAKEN
	n.stalls[sent] = waiting.Wait >= note.LongWait || before[sent] && waiting.Messages > 0
	for dir, words := range [...]struct{ begins, ends string }{
		received: {"the messages of a group wait, since the node does not take them", "the node takes the messages of a group again"},
		sent:     {"a group does not take its messages", "a group takes its messages again"},
	} {
		switch was, is := before[dir], n.stalls[dir]; {
		case is && !was:
			m.log.Warn(words.begins, "group", group)
		case was && !is:
			m.log.Info(words.ends, "group", group)
		}
	}
}

// recordDrops notes the drops of a sample, and logs the first after a quiet time.
func (m *Meter) recordDrops(group string, n *neighbour, sample neighbourSample) {
	wasQuiet := n.drops.count() == 0
	if n.drops.record(sample.outbox.Dropped); wasQuiet && n.drops.count() > 0 {
		m.log.Warn("dropping messages for a group that does not take them", "group", group)
	}
}

// Report returns the traffic of each connected neighbour, as of the latest sample.
func (m *Meter) Report() *slimcppb.TrafficReport {
	m.mu.Lock()
	defer m.mu.Unlock()
	report := &slimcppb.TrafficReport{}
	for _, group := range slices.Sorted(maps.Keys(m.neighbours)) {
		if n := m.neighbours[group]; len(n.conns) > 0 {
			traffic := &slimcppb.NeighbourTraffic{Group: group, Received: n.history.flow(received), Sent: n.history.flow(sent)}
			traffic.Sent.Outbox = n.outboxReport()
			report.Neighbours = append(report.Neighbours, traffic)
		}
	}
	return report
}

func (n *neighbour) outboxReport() *slimcppb.Outbox {
	state := n.history.latest().outbox
	return &slimcppb.Outbox{
		Messages: uint64(state.Messages), Bytes: uint64(state.Bytes), WaitSeconds: uint32(state.Wait / time.Second),
		HoldsBack: state.HoldsBack, DroppedMessages: state.Dropped, RecentlyDropped: n.drops.count(),
	}
}

// IsMostlySilent reports whether more than half of the connected neighbours have shown no sign of life
// within limit.
func (m *Meter) IsMostlySilent(limit time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	alive, silent := 0, 0
	for _, n := range m.neighbours {
		if slices.ContainsFunc(n.conns, func(c *conn) bool { return c.wasAliveWithin(limit) }) {
			alive++
		} else if len(n.conns) > 0 {
			silent++
		}
	}
	return silent > alive
}
