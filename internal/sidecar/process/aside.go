package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/sidecar"
	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/southbound/listener"
)

// At a reboot systemd stops the node before its sidecar, whose SIGTERM then comes too late. So the
// node's unit runs "slim-cp sidecar step-aside", which connects to a socket in the sidecar's directory.
// One byte is the request, and the answer comes when the node may stop.

const (
	asideSocket = "step-aside.sock"
	// maxSocketPath is the least that the systems allow for the path of a socket.
	maxSocketPath = 103
	// asideTimeout bounds the wait for a sidecar that hangs.
	asideTimeout = sidecar.StepAsideLimit + 5*time.Second
	// maxAsideCallers bounds the callers that are served at once. The others wait in the socket's queue.
	maxAsideCallers     = 8
	maxAsideAnswerBytes = 4 << 10
	acceptPause         = 100 * time.Millisecond
)

// asideAnswer has one of its fields set.
type asideAnswer struct {
	Outcome string `json:"outcome,omitempty"`
	Error   string `json:"error,omitempty"`
}

// withSocketPath gives use a path of the socket that is short enough, whatever the directory's length is.
func withSocketPath(dir string, use func(path string) error) error {
	path := filepath.Join(dir, asideSocket)
	if len(path) <= maxSocketPath {
		return use(path)
	}
	opened, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer opened.Close()
	return use(fmt.Sprintf("/proc/self/fd/%d/%s", opened.Fd(), asideSocket))
}

// listenForAside lets whoever can read the node's key open the socket.
func listenForAside(dir string) (socket *net.UnixListener, err error) {
	nodeKey, err := os.Stat(filepath.Join(dir, "node.key"))
	if err != nil {
		return nil, err
	}
	err = withSocketPath(dir, func(path string) error {
		if err := listener.RemoveStaleSocket(path); err != nil {
			return err
		}
		if socket, err = net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"}); err != nil {
			return err
		}
		socket.SetUnlinkOnClose(false) // By then a path under /proc would lead elsewhere.
		readers := nodeKey.Mode().Perm() & 0o444
		if err := os.Chmod(path, readers|readers>>1); err != nil {
			return errors.Join(err, socket.Close())
		}
		return nil
	})
	return socket, err
}

// serveAside opens the socket, and answers until stop is called. A sidecar that cannot open it still
// serves its node.
func serveAside(s *sidecar.Sidecar, options Options) (stop func()) {
	socket, err := listenForAside(options.Dir)
	if err != nil {
		options.Logger.Warn(`"slim-cp sidecar step-aside" will not work`, "socket", filepath.Join(options.Dir, asideSocket), "error", err)
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var callers sync.WaitGroup
	for range maxAsideCallers {
		callers.Go(func() {
			for ctx.Err() == nil {
				if conn, err := socket.Accept(); err == nil {
					answerAside(ctx, s, conn)
				} else {
					sleep.For(ctx, acceptPause) // The process may be out of files for a moment.
				}
			}
		})
	}
	return func() {
		cancel()
		_ = socket.Close()
		_ = os.Remove(filepath.Join(options.Dir, asideSocket)) // The next start replaces a socket that is left.
		callers.Wait()
	}
}

func answerAside(ctx context.Context, s *sidecar.Sidecar, conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(asideTimeout))
	var request [1]byte
	if _, err := conn.Read(request[:]); err != nil {
		return // A second sidecar connects to see whether the socket is in use, and asks for nothing.
	}
	outcome, err := s.StepAside(ctx)
	answer := asideAnswer{Outcome: outcome}
	if err != nil {
		answer.Error = err.Error()
	}
	_ = json.NewEncoder(conn).Encode(answer) // The caller may have gone.
}

// GaveUpError says that routes may still lead through the node.
type GaveUpError struct{ text string }

func (e GaveUpError) Error() string { return e.text }

// StepAside asks the sidecar that runs with a directory, and returns what it answers when the node may stop.
func StepAside(ctx context.Context, dir string) (outcome string, err error) {
	ctx, cancel := context.WithTimeout(ctx, asideTimeout)
	defer cancel()
	var conn net.Conn
	if err := withSocketPath(dir, func(path string) error {
		conn, err = new(net.Dialer).DialContext(ctx, "unix", path)
		return err
	}); err != nil {
		return "", fmt.Errorf("no sidecar answers in %s; one of 0.4.0 cannot step aside: %w", dir, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	var answer asideAnswer
	if _, err = conn.Write([]byte{'\n'}); err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxAsideAnswerBytes)).Decode(&answer)
	}
	switch {
	case err != nil:
		return "", fmt.Errorf("the sidecar in %s has not answered: %w", dir, err)
	case answer.Error != "":
		return "", GaveUpError{answer.Error}
	}
	return answer.Outcome, nil
}
