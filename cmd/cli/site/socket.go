package site

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
)

const (
	// runtimeDir is the RuntimeDirectory of the node's packaged unit. systemd creates it at each start
	// of the node, and every user can enter it.
	runtimeDir = "/run/slim-cp-node"
	socketFile = "node.sock"
	// maxSocketPath is the longest path of a Unix socket on this system, without its final zero byte.
	maxSocketPath = len(syscall.RawSockaddrUnix{}.Path) - 1
)

// SocketEndpoint returns the endpoint of the node's Unix socket for applications, or "" if it has none.
func (s Site) SocketEndpoint() string {
	if !s.LowLatency {
		return ""
	}
	return "unix://" + s.socketPath()
}

// socketPath is in a directory that exists whenever the node starts, since a node does not create one.
func (s Site) socketPath() string {
	if s.Service != nil {
		return filepath.Join(runtimeDir, socketFile)
	}
	return filepath.Join(s.Dir, socketFile)
}

// checkSocket returns an error if the node could not listen on its Unix socket, or applications could
// not connect to it.
func (s Site) checkSocket() error {
	if !s.LowLatency {
		return nil
	}
	path := s.socketPath()
	if len(path) > maxSocketPath {
		return fmt.Errorf("the path of the socket %q has %d bytes, and the system allows %d: choose a shorter directory",
			path, len(path), maxSocketPath)
	}
	if at := strings.IndexFunc(path, breaksEndpoint); at >= 0 {
		return fmt.Errorf("the path of the socket %q has %q, which an endpoint of SLIM cannot hold: choose another directory", path, path[at])
	}
	return nil
}

// breaksEndpoint reports whether a character cannot stand in the path of a unix:// endpoint. SLIM decodes
// no escapes there. A node cuts the path off at '#' or '?', and replaces the file that has the shorter
// name. The bindings refuse the other characters.
func breaksEndpoint(c rune) bool { return c <= ' ' || strings.ContainsRune("#?<>`\x7f", c) }
