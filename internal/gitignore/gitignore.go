package gitignore

import (
	"slices"
	"strings"
)

// Name is that of the file.
const Name = ".gitignore"

// Addition returns what has to be appended to the content of a .gitignore so that it has all patterns, under a
// comment. It returns "" if nothing has.
func Addition(present []byte, comment string, patterns []string) string {
	lines := strings.Split(strings.ReplaceAll(string(present), "\r\n", "\n"), "\n")
	missing := slices.DeleteFunc(slices.Clone(patterns), func(pattern string) bool { return slices.Contains(lines, pattern) })
	if len(missing) == 0 {
		return ""
	}
	text := "# " + comment + "\n" + strings.Join(missing, "\n") + "\n"
	if len(present) > 0 {
		text = "\n" + text // The last line may lack its end.
	}
	return text
}
