package compat

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyOlderVersionsMayLackAFile(t *testing.T) {
	const name = "sidecar-metrics.txt"
	folder := t.TempDir()
	for _, step := range []struct {
		version, file, content string
		want                   int // 0 stands for an error.
	}{
		{"0.2.0", "other.txt", "a:", 0},
		{"0.3.0", name, "a:", 1},
		{"0.10.0", "other.txt", "a:", 0},
		{"0.10.0", name, "", 0},
		{"0.10.0", name, "a:", 2},
	} {
		dir := filepath.Join(folder, step.version)
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, step.file), []byte(step.content), 0o600)); err != nil {
			t.Fatal(err)
		}
		if found, err := promisedIn(folder, name); len(found) != step.want || (err != nil) != (step.want == 0) {
			t.Errorf("after %+v: found %v, %v", step, found, err)
		}
	}
}
