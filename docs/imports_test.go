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

// ranks returns the place of each package in the part of a page that lists them, which ends at the next
// main heading. A place is a row of a table.
func ranks(t *testing.T, page, head string) map[string]int {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	_, table, found := strings.Cut(string(text), head)
	if !found {
		t.Fatalf("%s has no part %q", page, head)
	}
	table, _, _ = strings.Cut(table, "\n## ")
	rank := map[string]int{}
	var places []string
	for line := range strings.Lines(table) {
		if strings.HasPrefix(line, "|") {
			places = append(places, strings.Split(line, "|")[1])
		}
	}
	for at, place := range places {
		for _, match := range regexp.MustCompile("`([a-z/-]+)`").FindAllStringSubmatch(place, -1) {
			rank[match[1]] = at
		}
	}
	if len(rank) < 10 {
		t.Fatalf("%s: the part has %d packages", page, len(rank))
	}
	return rank
}

// of returns the place of a package, or of the one that it is in.
func of(rank map[string]int, name string) (int, bool) {
	for ; name != "."; name = path.Dir(name) {
		if at, ok := rank[name]; ok {
			return at, true
		}
	}
	return 0, false
}

// Imports point downwards in the lists that say so.
func TestImportsPointDownwards(t *testing.T) {
	for page, head := range map[string]string{"internals/architecture.md": "## Packages"} {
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
