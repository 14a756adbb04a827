package client

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/internal/network/listener"
)

// LocalSocket is where a generated replica serves root and its own group. Only tests change it.
var LocalSocket = config.DefaultLocalSocket

// These directories exist once the packaged units have run. Only tests change them.
var (
	ReplicaDir = "/var/lib/slim-cp"
	SidecarDir = "/var/lib/slim-cp-sidecar"
)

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
	usual.awaitsLocalSocket = err != nil
	usual.deniedLocalSocket, usual.deadLocalSocket = errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.ECONNREFUSED)
	return usual
}

// lookForLocalSocket switches to the socket of this machine's replica, if that has started meanwhile.
func (s *serverPool) lookForLocalSocket(ctx context.Context) {
	if !s.endpoints[0].awaitsLocalSocket {
		return
	}
	if s.endpoints[0] = tryLocalSocket(ctx, s.endpoints[0]); !s.endpoints[0].awaitsLocalSocket {
		s.close()
		clear(s.connections)
	}
}

// machineHint tells what runs on this machine, for a command without any settings that reaches no replica. It
// returns "" if the machine has never run a packaged unit.
func (e Endpoint) machineHint() string {
	exists := func(dir string) bool {
		return filecall.Run(dir, filecall.ShortTimeout, func() error { _, err := os.Stat(dir); return err }) == nil
	}
	var hints []string
	if e.awaitsLocalSocket && exists(ReplicaDir) {
		hints = append(hints, `this machine's replica is not running: see "systemctl status slim-cp", or ask another with a context`)
	}
	if e.awaitsLocalSocket && exists(SidecarDir) {
		hints = append(hints, `this machine is a site: "sudo slim-cp sidecar status" checks it`)
	}
	return strings.Join(hints, "; ")
}

// RemoveDeadLocalSocket removes the socket that a killed replica has left on this machine, which keeps
// commands from asking a dev cluster. Whoever starts a dev cluster after that death wants it to be asked.
func RemoveDeadLocalSocket() {
	_ = listener.RemoveStaleSocket(LocalSocket) // It fails for the socket of a running replica, and without the permission.
}
