package server

import (
	"errors"
	"net"
	"os"

	"github.com/slim-cp/slim-cp/southbound/listener"
)

// socketMode gives only the owner and the group access to a Unix socket, since whoever can open it is an admin.
const socketMode = 0o660

// listenNorth binds a northbound listener. It replaces a stale Unix socket that a killed process has left behind.
func listenNorth(network, address string) (net.Listener, error) {
	if network == "unix" {
		if err := listener.RemoveStaleSocket(address); err != nil {
			return nil, err
		}
	}
	port, err := net.Listen(network, address)
	if err != nil || network != "unix" {
		return port, err
	}
	if err := os.Chmod(address, socketMode); err != nil {
		return nil, errors.Join(err, port.Close())
	}
	return port, nil
}
