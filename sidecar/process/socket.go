package process

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/internal/network/listener"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

// This file has the Unix sockets in the sidecar's directory, by which the commands on its machine reach it.

const (
	// maxSocketPath is the longest Unix socket path, in bytes, that all systems allow.
	maxSocketPath = 103
	// maxSocketCallers bounds the requests that a socket serves at once. Others wait in its backlog.
	maxSocketCallers = 8
	acceptRetryDelay = 100 * time.Millisecond
	// hungTimeout is how long a sidecar may take to accept a connection, also on a busy machine.
	hungTimeout = 8 * time.Second
)

// ErrHung is wrapped by the error for a sidecar that has its socket open, but does not answer.
var ErrHung = errors.New("it seems to hang")

// withSocketPath calls use with a path to a socket that is short enough, however long dir is.
func withSocketPath(dir, name string, use func(path string) error) error {
	path := filepath.Join(dir, name)
	if len(path) <= maxSocketPath {
		return use(path)
	}
	opened, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer opened.Close()
	return use(fmt.Sprintf("/proc/self/fd/%d/%s", opened.Fd(), name))
}

// listenOnSocket opens a socket, with permissions for whoever can read the node's key.
func listenOnSocket(dir, name string) (socket *net.UnixListener, err error) {
	nodeKey, err := os.Stat(filepath.Join(dir, "node.key"))
	if err != nil {
		return nil, err
	}
	err = withSocketPath(dir, name, func(path string) error {
		if err := listener.RemoveStaleSocket(path); err != nil {
			return err
		}
		if socket, err = net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"}); err != nil {
			return err
		}
		socket.SetUnlinkOnClose(false) // Do not unlink on close: by then a path under /proc/self/fd may refer to another directory.
		readers := nodeKey.Mode().Perm() & 0o444
		if err := os.Chmod(path, readers|readers>>1); err != nil {
			return errors.Join(err, socket.Close())
		}
		return nil
	})
	return socket, err
}

// serveSocket opens the socket of a command, and answers its connections until stop is called. If it cannot
// be opened, the sidecar logs a warning and still serves its node.
func serveSocket(options Options, command, name string, answer func(context.Context, net.Conn)) (stop func()) {
	path := filepath.Join(options.Dir, name)
	socket, err := filecall.Get(options.Dir, filecall.Timeout, func() (*net.UnixListener, error) { return listenOnSocket(options.Dir, name) })
	if err != nil {
		options.Logger.Warn("a command of the sidecar will not work", "command", command, "socket", path, "error", err)
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var callers sync.WaitGroup
	for range maxSocketCallers {
		callers.Go(func() {
			for ctx.Err() == nil {
				if conn, err := socket.Accept(); err == nil {
					answer(ctx, conn)
					_ = conn.Close()
				} else {
					sleep.For(ctx, acceptRetryDelay) // The process may be out of file descriptors for a moment.
				}
			}
		})
	}
	return func() {
		cancel()
		_ = socket.Close()
		// If the removal fails, the next start replaces the stale socket.
		_ = filecall.Run(options.Dir, filecall.ShortTimeout, func() error { return os.Remove(path) })
		callers.Wait()
	}
}

func dialSocket(ctx context.Context, dir, name string) (socket *net.UnixConn, err error) {
	if err := withSocketPath(dir, name, func(path string) error {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
		socket, _ = conn.(*net.UnixConn)
		return err
	}); err != nil {
		return nil, fmt.Errorf("no sidecar answers in %s: %w", dir, err)
	}
	return socket, nil
}
