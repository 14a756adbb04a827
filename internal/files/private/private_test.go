package private_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/internal/files/private"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestOnlyARegularFileIsRestricted(t *testing.T) {
	regular, pipe := filepath.Join(t.TempDir(), "regular"), filepath.Join(t.TempDir(), "pipe")
	must.Succeed(t, os.WriteFile(regular, nil, 0o600))
	must.Succeed(t, syscall.Mkfifo(pipe, 0o600))
	for path, want := range map[string]fs.FileMode{regular: 0o600, pipe: 0o666} {
		must.Succeed(t, os.Chmod(path, 0o666))
		file := must.Value(os.OpenFile(path, os.O_RDWR, 0))
		must.Succeed(t, private.Restrict(file))
		must.Succeed(t, file.Close())
		if got := must.Value(os.Stat(path)).Mode().Perm(); got != want {
			t.Errorf("%s has the mode %v, want %v", path, got, want)
		}
	}
}
