package docs_test

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

const module = "github.com/slim-cp/slim-cp/"

// layers returns the top folders of the product, in the order of Architecture's table.
func layers(t *testing.T) (folders []string) {
	t.Helper()
	_, section, _ := strings.Cut(contentOf(t, "internals/architecture.md"), "\n## The folders\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-z]+)` \\|").FindAllStringSubmatch(section, -1) {
		folders = append(folders, row[1])
	}
	return folders
}

// A top folder imports only itself and those below it.
func TestImportsPointDownwards(t *testing.T) {
	// The tests and tools stand above the product, and the embedded pages below it.
	order := slices.Concat([]string{"deploy", "scripts", "test"}, layers(t), []string{"docs"})
	place := func(path string) int {
		top, _, _ := strings.Cut(strings.TrimPrefix(path, module), "/")
		return slices.Index(order, top)
	}
	list := exec.CommandContext(t.Context(), "go", "list", "-f", `{{.ImportPath}} {{join .Imports " "}}`, "../...")
	checked := 0
	for line := range strings.Lines(string(must.Value(list.Output()))) {
		paths := strings.Fields(line)
		if place(paths[0]) < 0 {
			t.Errorf("%s is in no folder of Architecture's table", paths[0])
			continue
		}
		for _, imported := range paths[1:] {
			if !strings.HasPrefix(imported, module) {
				continue
			}
			if checked++; place(imported) < place(paths[0]) {
				t.Errorf("%s imports %s, which is above it", paths[0], imported)
			}
		}
	}
	if checked == 0 {
		t.Error("no import was checked")
	}
}
