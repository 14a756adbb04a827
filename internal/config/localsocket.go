package config

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
)

// DefaultLocalSocket is the socket that commands try if they are given no server.
const DefaultLocalSocket = "/run/slim-cp/api.sock"

// CheckLocalSocket returns an error if the replica must not open its local socket. The default socket
// belongs to the replica that has the default northbound port. If a second cluster on other ports could
// take it too, the order of their starts would decide which of them a command changes.
func (c *Config) CheckLocalSocket() error {
	_, defaultPort, _ := net.SplitHostPort(defaultNorthbound)
	hasDefaultPort := slices.ContainsFunc(c.Northbound, func(l Listener) bool {
		_, port, _ := net.SplitHostPort(l.Endpoint.Address) // The path of a socket has no port.
		return port == defaultPort
	})
	if hasDefaultPort || filepath.Clean(c.LocalSocket) != DefaultLocalSocket {
		return nil
	}
	return fmt.Errorf("only a replica with the northbound port %s takes the default socket: give local_socket another path", defaultPort)
}
