//go:build !linux

package quickack

import "net"

// Wrap returns conn, since this platform has no TCP_QUICKACK.
func Wrap(conn net.Conn) net.Conn { return conn }
