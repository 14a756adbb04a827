package server

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/internal/network/listener"
	"github.com/slim-cp/slim-cp/northbound"
)

// socketMode gives only the owner and the group access to a Unix socket, since whoever can open it is an admin.
const socketMode = 0o660

// listenNorth binds a northbound listener. It replaces a stale Unix socket that a killed process has left behind.
func listenNorth(network, address string) (net.Listener, error) {
	if network != "unix" {
		return net.Listen(network, address)
	}
	return filecall.Get(address, filecall.Timeout, func() (net.Listener, error) { return listenUnix(address) })
}

// listenLocal opens local_socket, unless a northbound listener has its path. It only warns of a failure,
// since the same generated file also runs in containers that cannot write there.
func (s *Server) listenLocal(service *northbound.Service) []*grpcServer {
	settings := config.Listener{Key: "local_socket", Endpoint: config.Endpoint{Network: "unix", Address: s.settings.LocalSocket}, TLS: config.ServerTLS{Insecure: true}}
	settings.Auth.Type = config.AuthNone
	path := settings.Endpoint.Address
	if path == "" || slices.ContainsFunc(s.settings.Northbound, func(l config.Listener) bool { return l.Endpoint == settings.Endpoint }) {
		return nil
	}
	port, err := filecall.Get(path, filecall.Timeout, func() (net.Listener, error) {
		if err := s.settings.CheckLocalSocket(); err != nil {
			return nil, err
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
			return nil, err
		}
		return listenUnix(path)
	})
	if err != nil {
		s.logger.Warn("there is no local socket, so commands on this machine need a context", "local_socket", path, "error", err)
		return nil
	}
	each := &grpcServer{settings: settings, roles: newListenerRoles(settings, nil), listener: s.operatorConns.ListenBehind(s.proxies(settings), port)}
	each.grpc = northbound.NewServer(service, s.health, each.roles.access, s.listenerOptions(settings, nil, nil)...)
	s.logger.Info("operators' listener", "listener", settings.Key, "address", path, "admin", describeAdmins(settings))
	return []*grpcServer{each}
}

func listenUnix(path string) (net.Listener, error) {
	if err := listener.RemoveStaleSocket(path); err != nil {
		return nil, err
	}
	port, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, socketMode); err != nil { //nolint:gosec // The group may administer the replica.
		return nil, errors.Join(err, port.Close())
	}
	port.SetUnlinkOnClose(false)
	return &unixListener{UnixListener: port, path: path}, nil
}

// unixListener learns the user of each connection. It removes its socket at Close, as net.UnixListener does,
// but not without a timeout.
type unixListener struct {
	*net.UnixListener
	path    string
	removal sync.Once // a later Close must not remove the socket of the next process
}

// Accept implements net.Listener.
func (l *unixListener) Accept() (net.Conn, error) {
	conn, err := l.AcceptUnix()
	if err != nil {
		return nil, err
	}
	return caller.WithUser(conn), nil
}

// Close implements net.Listener.
func (l *unixListener) Close() error {
	l.removal.Do(func() {
		// If the socket stays, the next start replaces it.
		_ = filecall.Run(l.path, filecall.ShortTimeout, func() error { return os.Remove(l.path) })
	})
	return l.UnixListener.Close()
}
