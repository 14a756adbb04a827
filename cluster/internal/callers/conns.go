package callers

import (
	"net"
	"slices"
	"sync"

	"github.com/slim-cp/slim-cp/cluster/peer"
)

// MaxNonMembers limits the gRPC connections of callers that are not members, and separately their Raft
// connections. With few file descriptors the limit is lower, down to minNonMembers.
const MaxNonMembers, minNonMembers = 32, 4

// NonMembersLimit returns the connection limit for non-members, given the limit on concurrent
// handshakes (0: the default).
func NonMembersLimit(handshakes int) int {
	if handshakes == 0 {
		return MaxNonMembers
	}
	return max(minNonMembers, min(MaxNonMembers, handshakes/2))
}

// Table tracks open connections, and limits their number per owner. An owner is one replica, or all
// non-members together.
type Table struct {
	perOwnerLimit int

	mu           sync.Mutex
	connsByOwner map[string][]*Conn // by owner, the oldest first
}

// Conn is a connection in a Table, until it is closed.
type Conn struct {
	net.Conn
	table       *Table
	owner       string
	host        string
	activeCalls int // guarded by table.mu
}

// NewTable returns a table with a limit for each owner.
func NewTable(limit int) *Table {
	return &Table{perOwnerLimit: limit, connsByOwner: map[string][]*Conn{}}
}

// Add tracks a connection. If its owner is at the limit, Add evicts another connection and returns it
// as excess, which the caller must close. It prefers to evict a connection without a call in flight.
// Among the candidates it picks the oldest one from the host that has the most of them.
func (t *Table) Add(conn net.Conn, owner string) (added *Conn, excess net.Conn) {
	added = &Conn{Conn: conn, table: t, owner: owner, host: peer.HostOf(conn.RemoteAddr().String())}
	t.mu.Lock()
	defer t.mu.Unlock()
	if open := t.connsByOwner[owner]; len(open) >= t.perOwnerLimit {
		victim := pickConnToEvict(open)
		t.remove(victim)
		excess = victim
	}
	t.connsByOwner[owner] = append(t.connsByOwner[owner], added)
	return added, excess
}

// CountConnsAndCalls returns how many connections an owner has, and how many calls are in flight on them.
func (t *Table) CountConnsAndCalls(owner string) (conns, calls int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, conn := range t.connsByOwner[owner] {
		calls += conn.activeCalls
	}
	return len(t.connsByOwner[owner]), calls
}

func pickConnToEvict(open []*Conn) *Conn {
	idle := slices.DeleteFunc(slices.Clone(open), func(c *Conn) bool { return c.activeCalls > 0 })
	if len(idle) == 0 {
		idle = open
	}
	hosts := map[string]int{}
	for _, conn := range idle {
		hosts[conn.host]++
	}
	return slices.MaxFunc(idle, func(a, b *Conn) int { return hosts[a.host] - hosts[b.host] })
}

// remove stops tracking a connection. t.mu is held.
func (t *Table) remove(conn *Conn) {
	open := slices.DeleteFunc(t.connsByOwner[conn.owner], func(other *Conn) bool { return other == conn })
	if len(open) == 0 {
		delete(t.connsByOwner, conn.owner)
		return
	}
	t.connsByOwner[conn.owner] = open
}

// AddActiveCalls adjusts the number of calls in flight on a connection.
func (c *Conn) AddActiveCalls(calls int) {
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	c.activeCalls += calls
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.table.mu.Lock()
	c.table.remove(c)
	c.table.mu.Unlock()
	return c.Conn.Close()
}
