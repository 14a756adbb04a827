package listener_test

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/slim-cp/slim-cp/internal/network/listener"
	"github.com/slim-cp/slim-cp/test/rig/hung"
	"github.com/slim-cp/slim-cp/test/rig/observer"
)

func TestSocketPausesWhileItsDirectoryHangs(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s.sock")
	l, err := listener.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Resume(); err != nil {
		t.Fatal(err)
	}
	release := hung.Call(t, path)
	if err := l.Pause(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Lstat(path); err != nil {
		t.Errorf("the pause has touched the directory: %v", err)
	}
	if _, err := net.Dial("unix", path); err == nil {
		t.Error("the paused socket accepts")
	}
	release()
	observer.Eventually(t, "the stale socket is replaced", func(context.Context) error { return l.Resume() })
	if err := errors.Join(l.Pause(), l.Close()); err != nil {
		t.Fatal(err)
	}
	if err := l.Resume(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close it resumes with %v", err)
	}
}
