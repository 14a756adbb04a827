package logging

import (
	"os"
	"path/filepath"
	"testing"
)

func TestFileIsBoundedAndPrivate(t *testing.T) {
	file := File{Path: filepath.Join(t.TempDir(), "log"), MaxSize: 4}
	for _, line := range []string{"1\n", "2\n", "3\n", "4\n", "5\n"} {
		if _, err := file.Write([]byte(line)); err != nil {
			t.Fatal(err)
		}
	}
	for path, want := range map[string]string{file.Path: "5\n", file.Path + ".1": "3\n4\n"} {
		got, _ := os.ReadFile(path)
		if info, err := os.Stat(path); err != nil || string(got) != want || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %q, %v, %v", path, got, info, err)
		}
	}
	link := File{Path: file.Path + ".link", MaxSize: 4}
	if err := os.Symlink(file.Path, link.Path); err != nil {
		t.Fatal(err)
	}
	if _, err := link.Write(nil); err == nil {
		t.Error("a link is followed or replaced")
	}
}
