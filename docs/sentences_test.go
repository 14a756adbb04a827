package docs_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// Wording may change, so no behaviour may depend on it. Texts from outside have one reader each:
// packages nodeerror and dialfailure, and dial.ReadCallFailure.
func TestNoCodeSearchesAMessage(t *testing.T) {
	search := regexp.MustCompile(`strings\.(Contains|HasPrefix|HasSuffix|Cut\w*|Index|Replace\w*|Trim(Pre|Suf)fix)\(` +
		`[^,]*(\.Error\(\)|\.Message\(\)|Sprint\(err\)|ErrorMsg|StatusM|\.Problem\b|\.Remedy\b|\.remedy\b|\.Cause\b)[^,]*, ("[^\\]|\w)`)
	list := exec.CommandContext(t.Context(), "go", "list", "-f", `{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}`, "../...")
	files := strings.Split(strings.TrimSpace(string(must.Value(list.Output()))), "\n")
	for _, file := range files {
		if found := search.Find(must.Value(os.ReadFile(file))); found != nil && !strings.Contains(file, "/test/rig/") {
			t.Errorf("%s: %s", file, found)
		}
	}
	if len(files) < 100 || !search.MatchString(`strings.Contains(err.Error(), "no leader")`) {
		t.Errorf("%d files were searched, or the pattern finds nothing", len(files))
	}
}
