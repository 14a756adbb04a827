package client

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"syscall"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/network/listener"
)

// LocalSocket is where a generated replica serves root and its own group. Only tests change it.
var LocalSocket = config.DefaultLocalSocket

// NeedsPortAnnotation marks a command that derives other addresses from the server's host.
const NeedsPortAnnotation = "needs-port"

// isUnconfigured reports whether the user has set neither a server nor credentials, which are meant for a port.
func (e Endpoint) isUnconfigured() bool { return e.isDefault && e.TLS == nil && e.Authorization == "" }

// tryLocalSocket returns the endpoint with the address of the replica on this machine, if nothing at all is
// configured and the user may use its socket.
func tryLocalSocket(ctx context.Context, usual Endpoint) Endpoint {
	if !usual.isUnconfigured() {
		return usual
	}
	conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "unix", LocalSocket)
	if err == nil {
		_ = conn.Close()
		usual.Address, usual.Proxy, usual.isDefault = "unix://"+LocalSocket, nil, false
	}
	usual.deniedLocalSocket, usual.deadLocalSocket = errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.ECONNREFUSED)
	return usual
}

// RemoveDeadLocalSocket removes the socket that a killed replica has left on this machine, which keeps
// commands from asking a dev cluster. Whoever starts a dev cluster after that death wants it to be asked.
func RemoveDeadLocalSocket() {
	_ = listener.RemoveStaleSocket(LocalSocket) // It fails for the socket of a running replica, and without the permission.
}
