package fsm

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The text of an error counts too: the state keeps it as the result of a request.
func TestApplyUsesNoUnicodeTableOfGo(t *testing.T) {
	uses := regexp.MustCompile(`(?m)^.*("unicode"|"regexp"|Errorf\(\s*".*%q|strconv\.(Quote|AppendQuote|IsPrint|IsGraphic)\(|` +
		`(strings|bytes)\.(ToLower|ToUpper|ToTitle|EqualFold|TrimSpace|Fields|FieldsSeq)\().*$`)
	for _, folder := range []string{".", "topology", "../spt", "../internal/config/namerules", "../internal/text/shorten"} {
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
				t.Errorf("%s: use internal/unicode15, whose tables do not change with Go: %s", file, line)
			}
		}
	}
}
