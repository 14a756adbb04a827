package site_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/slim-cp/slim-cp/internal/site"
)

func TestMissingProgramOfTheNodeIsNoticed(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if (site.Site{}).LacksNodeProgram() == "" || (site.Site{Kubernetes: true}).LacksNodeProgram() != "" {
		t.Error("only a site on this machine lacks the program")
	}
	if err := os.WriteFile(filepath.Join(dir, "slim"), nil, 0o700); err != nil {
		t.Fatal(err)
	}
	if place := (site.Site{}).LacksNodeProgram(); place != "" {
		t.Errorf("the program is missed in %s", place)
	}
}
