package durable

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestWriteFileInChangesNothingInADirectoryThatHasTakenThePath(t *testing.T) {
	path := filepath.Join(t.TempDir(), "dir")
	must.Succeed(t, os.Mkdir(path, 0o700))
	dir := must.Value(os.OpenRoot(path))
	defer func() { must.Succeed(t, dir.Close()) }()
	must.Succeed(t, errors.Join(WriteFileIn(dir, "file", []byte("own")), os.Rename(path, path+".covered"), os.Mkdir(path, 0o700)))
	for _, name := range []string{"file", "file.tmp"} {
		must.Succeed(t, os.WriteFile(filepath.Join(path, name), []byte(name), 0o600))
		if err := WriteFileIn(dir, "file", []byte("new")); err == nil || string(must.Value(os.ReadFile(filepath.Join(path, "file")))) != "file" {
			t.Errorf("beside %s the write ends with %v", name, err)
		}
	}
}
