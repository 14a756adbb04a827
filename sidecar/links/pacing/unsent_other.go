//go:build !linux

package pacing

import "net"

// LimitUnsent does nothing on this platform, so a ping also waits behind the socket's buffer.
func LimitUnsent(net.Conn) {}
