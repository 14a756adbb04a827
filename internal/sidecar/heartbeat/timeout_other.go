//go:build !linux

package heartbeat

import "net"

// liftUserTimeout has nothing to do, since gRPC sets that timeout only on Linux.
func liftUserTimeout(net.Conn) {}
