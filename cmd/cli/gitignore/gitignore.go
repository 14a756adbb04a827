package gitignore

import (
	"slices"
	"strings"
)

// FileName is the name of git's ignore file.
const FileName = ".gitignore"

// TextToAppend returns the text that adds the missing patterns to a .gitignore, under a comment. It
// returns "" if no pattern is missing.
func TextToAppend(present []byte, comment string, patterns []string) string {
	lines := strings.Split(strings.ReplaceAll(string(present), "\r\n", "\n"), "\n")
	missing := slices.DeleteFunc(slices.Clone(patterns), func(pattern string) bool { return slices.Contains(lines, pattern) })
	if len(missing) == 0 {
		return ""
	}
	text := "# " + comment + "\n" + strings.Join(missing, "\n") + "\n"
	if len(present) > 0 {
		text = "\n" + text // The existing content may lack a final newline.
	}
	return text
}
