package hung

import (
	"errors"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/files/filecall"
)

// Pipe replaces a file with a pipe that has no other end, so that opening it blocks.
func Pipe(t *testing.T, path string) {
	t.Helper()
	if err := errors.Join(os.RemoveAll(path), syscall.Mkfifo(path, 0o600)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if bothEnds, err := os.OpenFile(path, os.O_RDWR, 0); err == nil {
			_ = bothEnds.Close()
		}
	})
}

// Call leaves an abandoned call for a path in package filecall, until release is called. It stands in
// for a stat, bind or unlink that hangs, which only root can bring about.
func Call(t *testing.T, path string) (release func()) {
	t.Helper()
	released := make(chan struct{})
	_ = filecall.Run(path, 100*time.Millisecond, func() error { <-released; return nil })
	release = sync.OnceFunc(func() { close(released) })
	t.Cleanup(release)
	return release
}
