package budget

import (
	"net"
	"sync"
)

// listener adds each connection that it accepts to a Connections.
type listener struct {
	net.Listener
	tracker   *Connections
	proxies   Proxies
	closeOnce sync.Once
	closed    chan struct{}
}

// Listen returns a listener whose connections are tracked by c. At the limit it stops accepting, so
// that file descriptors remain for other uses.
func (c *Connections) Listen(inner net.Listener) net.Listener {
	return c.ListenBehind(Proxies{}, inner)
}

// ListenBehind is like Listen, for a listener behind the given proxies. If they use the PROXY protocol,
// a connection's remote address is taken from its header.
func (c *Connections) ListenBehind(proxies Proxies, inner net.Listener) net.Listener {
	return &listener{Listener: inner, tracker: c, proxies: proxies, closed: make(chan struct{})}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	l.tracker.waitForCapacity(l.closed)
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.tracker.add(l.proxies.withClientAddress(conn), l.proxies), nil
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.closeOnce.Do(func() { close(l.closed) })
	return l.Listener.Close()
}
