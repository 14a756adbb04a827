package listener

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/slim-cp/slim-cp/internal/files/filecall"
)

const (
	// maxBacklog bounds the connections that wait to be accepted; the kernel's own limit
	// applies too.
	maxBacklog = 4096
	// acceptRetry is how long Accept waits before it retries while a Pause is in progress.
	acceptRetry = 5 * time.Millisecond
)

// Listener is a TCP or Unix listener that can be paused. Closing a listener resets the connections in
// its queue, and each node that is reset is lost for good. Pausing serves the queued connections and
// refuses new ones, which nodes retry. The server that accepts from it never sees the pause (protocol
// A2).
type Listener struct {
	socket pausableSocket

	// pauseMu serializes Pause, Resume and Close.
	pauseMu sync.Mutex

	mu      sync.Mutex
	paused  bool
	closed  bool
	changed chan struct{} // closed and replaced with each change of the fields
	queued  []net.Conn    // accepted by Pause, for Accept to hand out
}

// pausableSocket is a bound socket. Except for accept and close, its methods are called by one goroutine at a time.
type pausableSocket interface {
	accept() (net.Conn, error)
	// pause stops the kernel from accepting, and returns the connections that it had queued.
	pause() ([]net.Conn, error)
	resume() error
	addr() net.Addr
	close() error
}

// Listen binds a listener that is paused: no connection is accepted, not even by
// the kernel, before Resume. The network is "tcp", "tcp4", "tcp6" or "unix".
func Listen(network, address string) (*Listener, error) {
	var socket pausableSocket
	var err error
	if network == "unix" {
		socket = &unixSocket{path: address}
		err = filecall.Run(address, filecall.Timeout, func() error { return RemoveStaleSocket(address) })
	} else {
		socket, err = newTCPSocket(network, address)
	}
	if err != nil {
		return nil, fmt.Errorf("listen on %s %s: %w", network, address, err)
	}
	return &Listener{socket: socket, paused: true, changed: make(chan struct{})}, nil
}

// LimitBacklog bounds the connections that wait to be accepted, from the next Resume of a TCP listener
// on. Pause accepts all waiting connections, so this also bounds their number.
func (l *Listener) LimitBacklog(connections int) {
	if socket, ok := l.socket.(*tcpSocket); ok {
		socket.backlog.Store(int32(min(connections, maxBacklog)))
	}
}

// Addr returns the bound address.
func (l *Listener) Addr() net.Addr { return l.socket.addr() }

// Paused reports whether new connections are refused.
func (l *Listener) Paused() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.paused
}

// Pause makes the kernel refuse new connections. Connections that it had accepted already are still
// handed out by Accept. The address stays bound.
func (l *Listener) Pause() error {
	l.pauseMu.Lock()
	defer l.pauseMu.Unlock()
	if l.Paused() {
		return nil
	}
	queued, err := l.socket.pause()
	l.update(func() {
		l.queued = append(l.queued, queued...)
		l.paused = err == nil
	})
	return err
}

// Resume accepts new connections again.
func (l *Listener) Resume() error {
	l.pauseMu.Lock()
	defer l.pauseMu.Unlock()
	if !l.Paused() {
		return nil
	}
	if l.isClosed() {
		return net.ErrClosed
	}
	if err := l.socket.resume(); err != nil {
		return err
	}
	l.update(func() { l.paused = false })
	return nil
}

func (l *Listener) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed
}

func (l *Listener) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	close(l.changed)
	l.changed = make(chan struct{})
}

// Accept returns the next connection. While the listener is paused and nothing
// is queued it blocks.
//
// The connections keep the standard library's reads and writes. Raw system calls would
// save wake-ups, but leave the runtime's monitor thread asleep, so that the reader of a
// flooded connection would not be preempted until the next timer fires.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		conn, changed, err := l.nextQueued()
		if conn != nil || err != nil {
			return conn, err
		}
		if changed != nil {
			<-changed
			continue
		}
		conn, err = l.socket.accept()
		if err == nil {
			return conn, nil
		}
		if !l.isPauseError(err) {
			return nil, err
		}
	}
}

// nextQueued returns a connection that Pause has queued, if any. Otherwise, while the listener is
// paused, it returns a channel that is closed at the next change.
func (l *Listener) nextQueued() (net.Conn, <-chan struct{}, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case len(l.queued) > 0:
		conn := l.queued[0]
		l.queued = l.queued[1:]
		return conn, nil, nil
	case l.closed:
		return nil, nil, net.ErrClosed
	case l.paused:
		return nil, l.changed, nil
	}
	return nil, nil, nil
}

// isPauseError reports whether an accept error was caused by a pause or Close, which may still be in progress.
func (l *Listener) isPauseError(err error) bool {
	l.mu.Lock()
	changed, paused, closed := l.changed, l.paused, l.closed
	l.mu.Unlock()
	if paused || closed {
		return true // Accept then calls nextQueued, which distinguishes paused from closed.
	}
	if !errors.Is(err, syscall.EINVAL) && !errors.Is(err, net.ErrClosed) {
		return false
	}
	select {
	case <-changed:
	case <-time.After(acceptRetry):
	}
	return true
}

// Close closes the socket. Connections in its queue are reset, so pause it first.
func (l *Listener) Close() error {
	l.pauseMu.Lock()
	defer l.pauseMu.Unlock()
	if l.isClosed() {
		return net.ErrClosed
	}
	err := l.socket.close()
	l.update(func() { l.closed = true })
	return err
}

// tcpSocket is one file descriptor that lives as long as the listener.
type tcpSocket struct {
	*net.TCPListener
	bound   *net.TCPAddr // the bound address, with a wildcard host as the caller wrote it
	backlog atomic.Int32 // 0 means maxBacklog
}

// newTCPSocket binds a socket without listening, which the standard library cannot do.
func newTCPSocket(network, address string) (*tcpSocket, error) {
	resolved, err := net.ResolveTCPAddr(network, address)
	if err != nil {
		return nil, err
	}
	if resolved.Port != 0 {
		return bindTCP(network, resolved)
	}
	// The kernel releases a port that it has chosen when the socket is shut down, but keeps one that
	// was bound explicitly. So a first socket only chooses the port, and reserves it until a second one
	// has bound it.
	choice, err := bindTCP(network, resolved)
	if err != nil {
		return nil, err
	}
	defer func() { _ = choice.close() }()
	if err := withFD(choice.TCPListener, func(fd int) error { return setReuseAddr(fd, true) }); err != nil {
		return nil, err
	}
	resolved.Port = choice.addr().(*net.TCPAddr).Port
	return bindTCP(network, resolved)
}

func bindTCP(network string, address *net.TCPAddr) (*tcpSocket, error) {
	socket, err := bindFamilies(network, address)
	if errors.Is(err, syscall.EADDRINUSE) && network == "tcp" && address.IP.Equal(net.IPv4zero) {
		return bindFamilies("tcp4", address) // Another process may use the port for IPv6 only, so retry with IPv4 only.
	}
	return socket, err
}

func bindFamilies(network string, address *net.TCPAddr) (*tcpSocket, error) {
	family, sockaddr := tcpSockaddr(network, address)
	fd, err := openSocket(family)
	if err != nil {
		return nil, err
	}
	if err := bind(fd, family, network, sockaddr); err != nil {
		_ = syscall.Close(fd)
		return nil, err
	}
	listener, err := wrapFD(fd, "listener", net.FileListener)
	if err != nil {
		return nil, err
	}
	bound := *listener.Addr().(*net.TCPAddr)
	if address.IP.Equal(net.IPv4zero) {
		bound.IP = net.IPv4zero
	}
	return &tcpSocket{TCPListener: listener.(*net.TCPListener), bound: &bound}, nil
}

// tcpSockaddr returns the address family and socket address to bind. It chooses a dual-stack socket
// where the address allows it, which includes 0.0.0.0, as in net.Listen.
func tcpSockaddr(network string, address *net.TCPAddr) (int, syscall.Sockaddr) {
	ip4 := address.IP.To4()
	wildcard := len(address.IP) == 0 || address.IP.IsUnspecified()
	if network == "tcp4" || (ip4 != nil && !wildcard && network != "tcp6") || (wildcard && !hasIPv6()) {
		sockaddr := &syscall.SockaddrInet4{Port: address.Port}
		copy(sockaddr.Addr[:], ip4)
		return syscall.AF_INET, sockaddr
	}
	sockaddr := &syscall.SockaddrInet6{Port: address.Port}
	if !wildcard {
		copy(sockaddr.Addr[:], address.IP.To16())
	}
	if zone, err := net.InterfaceByName(address.Zone); err == nil {
		sockaddr.ZoneId = uint32(zone.Index)
	}
	return syscall.AF_INET6, sockaddr
}

func hasIPv6() bool {
	fd, err := openSocket(syscall.AF_INET6)
	if err != nil {
		return false
	}
	_ = syscall.Close(fd)
	return true
}

func openSocket(family int) (int, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(family, syscall.SOCK_STREAM, 0)
	if err != nil {
		return -1, os.NewSyscallError("socket", err)
	}
	syscall.CloseOnExec(fd)
	if err := syscall.SetNonblock(fd, true); err != nil {
		_ = syscall.Close(fd)
		return -1, os.NewSyscallError("setnonblock", err)
	}
	return fd, nil
}

func bind(fd, family int, network string, address syscall.Sockaddr) error {
	if family == syscall.AF_INET6 {
		only := 0
		if network == "tcp6" {
			only = 1
		}
		if err := syscall.SetsockoptInt(fd, syscall.IPPROTO_IPV6, syscall.IPV6_V6ONLY, only); err != nil {
			return os.NewSyscallError("setsockopt", err)
		}
	}
	// Set SO_REUSEADDR, since connections of an earlier process may still be closing.
	if err := setReuseAddr(fd, true); err != nil {
		return err
	}
	if err := syscall.Bind(fd, address); err != nil {
		return os.NewSyscallError("bind", err)
	}
	// Clear SO_REUSEADDR, or another process could listen on the port while this socket is paused.
	return setReuseAddr(fd, false)
}

func setReuseAddr(fd int, share bool) error {
	value := 0
	if share {
		value = 1
	}
	return os.NewSyscallError("setsockopt", syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, value))
}

// wrapFD converts a file descriptor into a listener or a connection, and takes ownership of it.
func wrapFD[T any](fd int, name string, as func(*os.File) (T, error)) (T, error) {
	file := os.NewFile(uintptr(fd), name)
	defer func() { _ = file.Close() }()
	return as(file)
}

func (t *tcpSocket) accept() (net.Conn, error) { return t.Accept() }
func (t *tcpSocket) addr() net.Addr            { return t.bound }
func (t *tcpSocket) close() error              { return t.Close() }

// pause accepts the queued connections, and then shuts the socket down, which would reset any that are
// still queued. It first shrinks the backlog, so that the queue cannot fill again while it is emptied.
func (t *tcpSocket) pause() ([]net.Conn, error) {
	var queued []net.Conn
	err := withFD(t.TCPListener, func(fd int) error {
		if err := syscall.Listen(fd, 0); err != nil {
			return os.NewSyscallError("listen", err)
		}
		queued = acceptAll(fd)
		if err := syscall.Shutdown(fd, syscall.SHUT_RD); err != nil {
			return os.NewSyscallError("shutdown", err)
		}
		return setReuseAddr(fd, false)
	})
	return queued, err
}

func (t *tcpSocket) resume() error {
	return withFD(t.TCPListener, func(fd int) error {
		// Set SO_REUSEADDR, since the listener's own open connections are on the same port.
		if err := setReuseAddr(fd, true); err != nil {
			return err
		}
		return os.NewSyscallError("listen", syscall.Listen(fd, cmp.Or(int(t.backlog.Load()), maxBacklog)))
	})
}

func withFD(conn syscall.Conn, use func(fd int) error) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var used error
	if err := raw.Control(func(fd uintptr) { used = use(int(fd)) }); err != nil {
		return err
	}
	return used
}

// acceptAll accepts all queued connections of a non-blocking socket.
func acceptAll(listener int) []net.Conn {
	var conns []net.Conn
	for {
		syscall.ForkLock.RLock()
		fd, _, err := syscall.Accept(listener)
		if err == nil {
			syscall.CloseOnExec(fd)
		}
		syscall.ForkLock.RUnlock()
		switch {
		case err == nil:
			if conn, err := wrapFD(fd, "connection", net.FileConn); err == nil {
				conns = append(conns, conn)
			}
		case errors.Is(err, syscall.EINTR), errors.Is(err, syscall.ECONNABORTED):
		default:
			return conns
		}
	}
}
