//go:build !linux

package heartbeat

import "net"

// resetTCPUserTimeout does nothing, since gRPC sets TCP_USER_TIMEOUT only on Linux.
func resetTCPUserTimeout(net.Conn) {}
