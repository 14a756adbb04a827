package docs_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Tables of the pages that list all there is of a kind have each of them.
func TestTablesAreComplete(t *testing.T) {
	for _, table := range []struct {
		what, page string
		code       string // files, by a pattern
		name       *regexp.Regexp
		mark       string // around the name in its row
		least      int
	}{
		{
			"command of the log", "internals/fsm.md", "../proto/slimcp/v1/entry.proto",
			regexp.MustCompile(`(?m)^    (?:RenderedSegments (set_rendered_segments)|([A-Z]\w+) [a-z_]+) = \d+;`), "", 25,
		},
		{"file of the data directory", "internals/cluster.md", "../cluster/internal/datadir/*.go", regexp.MustCompile(`(?m)^(?:const )?\t?\w*(?:File|Dir) += "([^"]+)"`), "`", 7},
		{"check of /readyz", "troubleshooting.md", "../server/readiness.go", regexp.MustCompile(`(?m)^\t\{"([a-z-]+)", (?:true|false), func`), "`", 10},
		{"reason for a refusal", "troubleshooting.md", "../southbound/metrics.go", regexp.MustCompile(`(?m)^\t\{"([a-z_]+)", `), "`", 9},
		{"metadata key", "api.md", "../northbound/*.go", regexp.MustCompile(`\b[A-Z]\w*Key += "(slimcp-[a-z-]+)"`), "`", 5},
	} {
		page, err := os.ReadFile(table.page)
		if err != nil {
			t.Fatal(err)
		}
		files, err := filepath.Glob(table.code)
		if err != nil {
			t.Fatal(err)
		}
		found := 0
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			code, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range table.name.FindAllStringSubmatch(string(code), -1) {
				name := match[1]
				if len(match) > 2 && match[2] != "" {
					name = match[2]
				}
				if name == "set_rendered_segments" {
					name = "SetRenderedSegments"
				}
				found++
				if !regexp.MustCompile(`(?m)^\|[^|]*` + table.mark + `\b` + regexp.QuoteMeta(name) + `\b/?` + table.mark + `[^|]*\|`).Match(page) {
					t.Errorf("%s: no row has the %s %s", table.page, table.what, name)
				}
			}
		}
		if found < table.least {
			t.Errorf("%s: %d are in %s, want %d at least", table.what, found, table.code, table.least)
		}
	}
}
