package caller

import (
	"fmt"
	"net"
	"os/user"
	"strconv"
	"sync"

	"github.com/slim-cp/slim-cp/internal/files/filecall"
)

// account identifies the process at the other end of a Unix socket.
type account struct {
	uid uint32
	// loginUID is the user who has logged in, before any sudo. It equals uid if that is not known.
	loginUID uint32
}

// WithUser returns a connection whose calls FromPeer attributes to the user at its other end. It returns
// conn itself if the system does not tell that user.
func WithUser(conn *net.UnixConn) net.Conn {
	peer, ok := accountOf(conn)
	if !ok {
		return conn
	}
	return userConn{conn, userAddr{conn.LocalAddr(), sync.OnceValue(peer.describe)}}
}

// userConn carries its user in its local address, which gRPC hands to each call.
type userConn struct {
	net.Conn
	local userAddr
}

func (c userConn) LocalAddr() net.Addr { return c.local }

type userAddr struct {
	net.Addr
	user func() string
}

// describe returns a text such as "root (uid 0), logged in as alice (uid 1000)".
func (a account) describe() string {
	if a.loginUID == a.uid {
		return describeUser(a.uid)
	}
	return describeUser(a.uid) + ", logged in as " + describeUser(a.loginUID)
}

func describeUser(uid uint32) string {
	id := strconv.FormatUint(uint64(uid), 10)
	found, err := filecall.Get("users", filecall.ShortTimeout, func() (*user.User, error) { return user.LookupId(id) })
	if err != nil {
		return "(uid " + id + ")"
	}
	return fmt.Sprintf("%.64s (uid %s)", found.Username, id)
}
