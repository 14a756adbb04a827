package peer

import (
	"net"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxQueued limits the admitted connections that wait for Raft or the gRPC server to accept them.
const maxQueued = 64

// Conn is a connection on which both replicas have identified themselves, by a Hello and its answer.
type Conn struct {
	net.Conn
	port        *Port
	callerHello *slimcppb.Hello       // set only on an accepted connection
	helloAnswer *slimcppb.HelloAnswer // set only on a dialled connection
}

// RemoteAddr returns the remote address as an Addr, which also has the caller's Hello.
func (c *Conn) RemoteAddr() net.Addr { return Addr{Addr: c.Conn.RemoteAddr(), Hello: c.callerHello} }

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.port.mu.Lock()
	delete(c.port.openConns, c)
	c.port.mu.Unlock()
	return c.Conn.Close()
}

// Addr is a connection's remote address together with the Hello by which the caller identified itself.
// gRPC passes it to handlers as the peer's address.
type Addr struct {
	net.Addr
	Hello *slimcppb.Hello
}

// Raft returns the listener of the connections for Raft, which are of type *Conn.
func (p *Port) Raft() net.Listener { return p.raftQueue }

// Caller returns the id of the replica that dialled, from its hello.
func (c *Conn) Caller() string { return c.callerHello.GetReplicaId() }
