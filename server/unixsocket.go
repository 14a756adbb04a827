package server

import (
	"errors"
	"net"
	"os"
	"sync"

	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/internal/network/listener"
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

// unixListener removes its socket at Close, as net.UnixListener does, but not without a timeout.
type unixListener struct {
	*net.UnixListener
	path    string
	removal sync.Once // a later Close must not remove the socket of the next process
}

// Close implements net.Listener.
func (l *unixListener) Close() error {
	l.removal.Do(func() {
		// If the socket stays, the next start replaces it.
		_ = filecall.Run(l.path, filecall.ShortTimeout, func() error { return os.Remove(l.path) })
	})
	return l.UnixListener.Close()
}
