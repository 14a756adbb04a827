package links

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/test/rig/hung"
)

func TestPipeInPlaceOfAFileIsReplaced(t *testing.T) {
	t.Parallel()
	f := tlsFiles{dir: t.TempDir(), mode: 0o600}
	path := filepath.Join(f.dir, neighboursFile)
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	f.loadAnchors()
	if err := f.replace(neighboursFile, []byte("new")); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		t.Errorf("got %v, %v", info, err)
	}
}

func TestDirectoryThatHangsIsReportedAndLeftAlone(t *testing.T) {
	t.Parallel()
	f := tlsFiles{dir: t.TempDir(), mode: 0o600}
	hung.Call(t, f.dir)
	if err := f.write(t.Context()); !errors.Is(err, filecall.ErrHung) || len(f.writeFailures) != 3 {
		t.Errorf("the write: %v, with the failures %q", err, f.writeFailures)
	}
	if err := f.checkWritable(); !errors.Is(err, filecall.ErrHung) {
		t.Errorf("the trial: %v", err)
	}
}
