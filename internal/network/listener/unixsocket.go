package listener

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/slim-cp/slim-cp/internal/files/filecall"
)

// unixSocket is a pausable Unix socket. It opens a new socket after each pause, since one that was shut
// down never accepts again. While it is paused the path does not exist.
type unixSocket struct {
	path string

	listener atomic.Pointer[net.UnixListener] // nil while it is paused
}

// staleDialTimeout bounds the dial that checks whether a process listens on a socket.
const staleDialTimeout = time.Second

// RemoveStaleSocket removes a Unix socket that a killed process has left behind. It returns EADDRINUSE
// for a socket on which a process listens, even one too busy to answer, and for any other kind of file.
func RemoveStaleSocket(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode()&os.ModeSocket == 0:
		return syscall.EADDRINUSE
	}
	conn, err := net.DialTimeout("unix", path, staleDialTimeout)
	switch {
	case err == nil:
		_ = conn.Close()
	case errors.Is(err, syscall.ECONNREFUSED):
		return os.Remove(path)
	}
	return syscall.EADDRINUSE
}

func (u *unixSocket) addr() net.Addr { return &net.UnixAddr{Name: u.path, Net: "unix"} }

func (u *unixSocket) accept() (net.Conn, error) {
	listener := u.listener.Load()
	if listener == nil {
		return nil, net.ErrClosed
	}
	return listener.Accept()
}

// pause stops listening, and returns the queued connections. It removes the socket's path first, so
// that the queue cannot fill again.
func (u *unixSocket) pause() ([]net.Conn, error) {
	listener := u.listener.Load()
	if err := u.removePath(); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var queued []net.Conn
	if err := withFD(listener, func(fd int) error {
		queued = acceptAll(fd)
		return nil
	}); err != nil {
		return nil, err
	}
	u.listener.Store(nil)
	return queued, listener.Close()
}

// removePath removes the socket from its directory. A file system that hangs is no error: a closed
// socket refuses connections too, and is replaced at the next resume or start.
func (u *unixSocket) removePath() error {
	err := filecall.Run(u.path, filecall.ShortTimeout, func() error { return os.Remove(u.path) })
	if errors.Is(err, filecall.ErrHung) {
		return nil
	}
	return err
}

func (u *unixSocket) resume() error {
	listener, err := filecall.Get(u.path, filecall.Timeout, u.listen)
	if err != nil {
		return err
	}
	u.listener.Store(listener)
	return nil
}

func (u *unixSocket) listen() (*net.UnixListener, error) {
	if err := RemoveStaleSocket(u.path); err != nil {
		return nil, fmt.Errorf("listen on unix %s: %w", u.path, err)
	}
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: u.path, Net: "unix"})
	if err == nil {
		listener.SetUnlinkOnClose(false)
	}
	return listener, err
}

func (u *unixSocket) close() error {
	if listener := u.listener.Swap(nil); listener != nil {
		return errors.Join(listener.Close(), u.removePath())
	}
	return nil
}
