package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/config"
)

func TestAnEmptyFileLoadsWithAWarning(t *testing.T) {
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
		settings, err := config.Load(path)
		if err != nil {
			t.Errorf("%q: %v", content, err)
		} else if strings.Contains(strings.Join(settings.Warnings, "\n"), "the file is empty") != empty {
			t.Errorf("%q has the warnings %q", content, settings.Warnings)
		}
	}
}
