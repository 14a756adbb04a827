package links

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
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
