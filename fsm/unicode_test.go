package fsm

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// The text of an error counts too: the state keeps it as the result of a request.
func TestApplyUsesNoUnicodeTableOfGo(t *testing.T) {
	uses := regexp.MustCompile(`(?m)^.*("unicode"|"regexp"|Errorf\(\s*".*%q|strconv\.(Quote|AppendQuote|IsPrint|IsGraphic)\(|` +
		`(strings|bytes)\.(ToLower|ToUpper|ToTitle|EqualFold|TrimSpace|Fields|FieldsSeq)\().*$`)
	const ours = `{{if and .Module .Module.Main}}{{.Dir}}{{end}}`
	folders := must.Value(exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", ours, ".").Output())
	if len(folders) == 0 {
		t.Fatal("go list names no package")
	}
	for line := range strings.Lines(string(folders)) {
		folder := strings.TrimSpace(line)
		if filepath.Base(folder) == "unicode15" {
			continue
		}
		files, err := filepath.Glob(filepath.Join(folder, "*.go"))
		if err != nil || len(files) == 0 {
			t.Fatalf("no code in %s: %v", folder, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if line := uses.Find(text); line != nil && !strings.HasSuffix(file, "_test.go") {
				t.Errorf("%s: use package unicode15, whose tables do not change with Go: %s", file, line)
			}
		}
	}
}
