package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

func TestAnEmptyFileIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "slim-cp.yaml")
	for content, empty := range map[string]bool{
		"":                                     true,
		" \r\n\n":                              true,
		"\ufeff":                               true,
		"# The rest was cut off.\n":            true,
		"---\n":                                true,
		"null\n":                               true,
		"northbound:\ncluster:\n":              true,
		"{}\n":                                 false,
		"cluster:\ntracing: {log_level: info}": false,
	} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := config.Load(t.Context(), path); (err != nil) != empty || empty && !strings.Contains(err.Error(), "the file is empty") {
			t.Errorf("%q: %v", content, err)
		}
	}
}
