package callers

import (
	"net"
	"slices"
	"sync"

	"github.com/slim-cp/slim-cp/cluster/peer"
)

// MaxNonMembers bounds the connections of callers that are no members, and apart from
// these their connections for Raft. Where there are few descriptors it is less.
const MaxNonMembers, minNonMembers = 32, 4

// NonMembersLimit is MaxNonMembers where so many connections may be before their hello.
func NonMembersLimit(handshakes int) int {
	if handshakes == 0 {
		return MaxNonMembers
	}
	return max(minNonMembers, min(MaxNonMembers, handshakes/2))
}

// Table bounds the connections that somebody has open.
type Table struct {
	limit int // of each owner

	mu   sync.Mutex
	open map[string][]*Conn // by owner, the oldest first
}

// Conn is a connection in a Table, until it is closed.
type Conn struct {
	net.Conn
	of    *Table
	owner string
	host  string
	calls int // under way; guarded by of.mu
}

// NewTable returns a table with a limit for each owner.
func NewTable(limit int) *Table {
	return &Table{limit: limit, open: map[string][]*Conn{}}
}

// Add counts a connection. If its owner has too many it takes one out, which has to be
// closed: the oldest without a call, or the oldest if all have one, of the host that
// has most.
func (t *Table) Add(conn net.Conn, owner string) (added *Conn, excess net.Conn) {
	added = &Conn{Conn: conn, of: t, owner: owner, host: peer.HostOf(conn.RemoteAddr().String())}
	t.mu.Lock()
	defer t.mu.Unlock()
	if open := t.open[owner]; len(open) >= t.limit {
		victim := toMakeRoom(open)
		t.remove(victim)
		excess = victim
	}
	t.open[owner] = append(t.open[owner], added)
	return added, excess
}

// Open returns how many connections an owner has, and how many calls are under way on them.
func (t *Table) Open(owner string) (conns, calls int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, conn := range t.open[owner] {
		calls += conn.calls
	}
	return len(t.open[owner]), calls
}

func toMakeRoom(open []*Conn) *Conn {
	idle := slices.DeleteFunc(slices.Clone(open), func(c *Conn) bool { return c.calls > 0 })
	if len(idle) == 0 {
		idle = open
	}
	hosts := map[string]int{}
	for _, conn := range idle {
		hosts[conn.host]++
	}
	return slices.MaxFunc(idle, func(a, b *Conn) int { return hosts[a.host] - hosts[b.host] })
}

// remove ends the counting of a connection. t.mu is held.
func (t *Table) remove(conn *Conn) {
	open := slices.DeleteFunc(t.open[conn.owner], func(other *Conn) bool { return other == conn })
	if len(open) == 0 {
		delete(t.open, conn.owner)
		return
	}
	t.open[conn.owner] = open
}

// CountCall adds to the number of calls under way on a connection.
func (c *Conn) CountCall(calls int) {
	c.of.mu.Lock()
	defer c.of.mu.Unlock()
	c.calls += calls
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.of.mu.Lock()
	c.of.remove(c)
	c.of.mu.Unlock()
	return c.Conn.Close()
}
