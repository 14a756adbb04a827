//go:build !linux

package listener

import "net"

// quiet returns the connection: only Linux has a stable interface of system calls.
func quiet(conn net.Conn) net.Conn { return conn }
