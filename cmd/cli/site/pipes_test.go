package site

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestPipeInTheFolderHoldsUpNoJoin(t *testing.T) {
	for _, name := range []string{".gitignore", sumsFile, "node.yaml"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := Site{Group: "a", NodeID: "n", Addresses: []string{"cp:1"}, Dir: t.TempDir(), Listen: "127.0.0.1:1"}
			if err := syscall.Mkfifo(filepath.Join(s.Dir, name), 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := s.KeepOutOfGit()
			if err == nil {
				_, err = s.Save(false)
			}
			// The checksums are only a help, so their file is replaced.
			if refused := strings.Contains(fmt.Sprint(err), name+": it is no regular file"); refused == (name == sumsFile) {
				t.Errorf("got %v", err)
			}
		})
	}
}
