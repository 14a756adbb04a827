package process

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/test/rig/hung"
	testprocess "github.com/slim-cp/slim-cp/test/rig/process"
)

func TestAddressesAreUsedWhileTheirFileHangs(t *testing.T) {
	dir := t.TempDir()
	l := startIn(t, dir, firstEndpoint)
	hung.Call(t, dir)
	l.update(listOf("a=a:1"))
	wantAddresses(t, l, firstEndpoint, "a:1")
	if failure := l.retrySave(); !strings.HasSuffix(failure, filecall.ErrHung.Error()) {
		t.Errorf("the failure is %q", failure)
	}
}

func TestDirectoryThatHangsFailsTheStartAndNotTheStop(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	options := Options{Logger: hclog.NewNullLogger(), Dir: t.TempDir(), Listen: testprocess.Loopback(0)}
	options.RunInBackground = func(context.Context) {
		hung.Call(t, options.Dir)
		stop()
	}
	if err := Run(ctx, options); err != nil {
		t.Errorf("the stop: %v", err)
	}
	if _, err := os.Lstat(filepath.Join(options.Dir, asideSocket)); err != nil {
		t.Errorf("the stop has touched the directory: %v", err)
	}
	if err := Run(ctx, options); !errors.Is(err, filecall.ErrHung) {
		t.Errorf("the next start: %v", err)
	}
}

func TestConnectionDoesNotTouchTheDirectory(t *testing.T) {
	t.Setenv("STATE_DIRECTORY", t.TempDir())
	dir, file := filepath.Join(t.TempDir(), "dir"), filepath.Join(t.TempDir(), "sidecar.yaml")
	if err := os.WriteFile(file, []byte("dir: "+dir), 0o600); err != nil {
		t.Fatal(err)
	}
	settings, err := Load(t.Context(), Flags{ConfigPath: file, Server: "http://127.0.0.1:1"}, io.Discard)
	if err := errors.Join(err, os.Remove(dir)); err != nil {
		t.Fatal(err)
	}
	if _, err := settings.decodeConfig(t.Context()); err != nil || fileExists(dir, "") {
		t.Errorf("the error is %v, and the directory is created again: %v", err, fileExists(dir, ""))
	}
}
