package cmdline

import (
	"regexp"
	"strings"
)

var shellSafeWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// Quote quotes a text for a command that people paste into a shell.
func Quote(text string) string {
	if shellSafeWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
