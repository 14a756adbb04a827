package docs_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	// namedFile is a file of the module on a page, with the names in brackets behind it.
	namedFile = regexp.MustCompile("`([a-z][a-z0-9_]*(?:/[A-Za-z0-9_]+)+\\.go)`(?: \\(([A-Za-z0-9_, ]+)\\))?")
	// identifier is a name that has to be in the file; a lone word of prose is one too.
	identifier = regexp.MustCompile(`[A-Za-z][A-Za-z0-9]*`)
)

// The files that the pages name are there, and say what the pages say is in them.
func TestPagesNameCodeThatExists(t *testing.T) {
	for _, page := range pagesLike(t, "*.md", "internals/*.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for at, line := range strings.Split(string(text), "\n") {
			for _, match := range namedFile.FindAllStringSubmatch(line, -1) {
				code, err := os.ReadFile(filepath.Join("..", filepath.FromSlash(match[1])))
				if errors.Is(err, fs.ErrNotExist) {
					t.Errorf("%s:%d: there is no file %s", page, at+1, match[1])
					continue
				}
				if err != nil {
					t.Fatal(err)
				}
				for _, name := range identifier.FindAllString(match[2], -1) {
					if !regexp.MustCompile(`\b` + name + `\b`).Match(code) {
						t.Errorf("%s:%d: %s has no %s", page, at+1, match[1], name)
					}
				}
			}
		}
	}
}
