package docs_test

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/slim-cp/slim-cp/"

// ranks returns the line of each package in the tables of packages on a page, which end at the next main heading.
func ranks(t *testing.T, page, head string) map[string]int {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	_, table, found := strings.Cut(string(text), head)
	if !found {
		t.Fatalf("%s has no table %q", page, head)
	}
	table, _, _ = strings.Cut(table, "\n## ")
	rank := map[string]int{}
	for at, line := range strings.Split(table, "\n")[1:] {
		if !strings.HasPrefix(line, "|") {
			continue
		}
		for _, match := range regexp.MustCompile("`([a-z/-]+)`").FindAllStringSubmatch(strings.Split(line, "|")[1], -1) {
			rank[match[1]] = at
		}
	}
	if len(rank) < 10 {
		t.Fatalf("%s: the table has %d packages", page, len(rank))
	}
	return rank
}

// of returns the line of a package, or of the one that it is in.
func of(rank map[string]int, name string) (int, bool) {
	for ; name != "."; name = path.Dir(name) {
		if at, ok := rank[name]; ok {
			return at, true
		}
	}
	return 0, false
}

// Imports point downwards in the tables that say so.
func TestImportsPointDownwards(t *testing.T) {
	for page, head := range map[string]string{"internals/architecture.md": "| Package |"} {
		rank := ranks(t, page, head)
		err := filepath.WalkDir("..", func(file string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.IsDir() && (entry.Name() == "node_modules" || entry.Name() == "dataplane" || entry.Name() == "test"):
				return fs.SkipDir
			case entry.IsDir() || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go"):
				return nil
			}
			importer := path.Dir(strings.TrimPrefix(filepath.ToSlash(file), "../"))
			from, known := of(rank, importer)
			if !known {
				return nil
			}
			parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
			if err != nil {
				return err
			}
			for _, spec := range parsed.Imports {
				imported, err := strconv.Unquote(spec.Path.Value)
				if err != nil {
					return err
				}
				name, ours := strings.CutPrefix(imported, module)
				if to, known := of(rank, name); ours && known && to < from {
					t.Errorf("%s: %s imports %s, which is above it", page, importer, name)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
