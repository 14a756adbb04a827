package peer

import (
	"net"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxQueued bounds the accepted connections that nobody has taken yet.
const maxQueued = 64

// Conn is a connection behind its hello.
type Conn struct {
	net.Conn
	port   *Port
	peer   *slimcppb.Hello       // who dialled; nil on the side that did
	answer *slimcppb.HelloAnswer // who was dialled; nil on that side
}

// RemoteAddr returns an Addr.
func (c *Conn) RemoteAddr() net.Addr { return Addr{Addr: c.Conn.RemoteAddr(), Hello: c.peer} }

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.port.mu.Lock()
	delete(c.port.open, c)
	c.port.mu.Unlock()
	return c.Conn.Close()
}

// Addr is where a connection comes from and which replica it is. gRPC shows it
// to handlers as the peer's address.
type Addr struct {
	net.Addr
	Hello *slimcppb.Hello
}

// Raft returns the listener of the connections for Raft, which are of type *Conn.
func (p *Port) Raft() net.Listener { return p.raft }

// Caller returns the id of the replica that dialled, as it said in its hello.
func (c *Conn) Caller() string { return c.peer.GetReplicaId() }
