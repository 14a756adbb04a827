package shell

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/slim-cp/slim-cp/internal/text/unicode15"
)

// plainWord matches the values that need no quotes. zsh expands a word that begins with "=".
var plainWord = regexp.MustCompile(`^[\w@%+:,./-][\w@%+=:,./-]*$`)

// escaped has the characters that go behind a backslash, outside the single quotes. Sentences put commands
// between double quotes. If those are pasted too, single quotes protect nothing, while a backslash still does.
const escaped = "'\"$`\\!"

// quote returns a value as one word of a shell. The id n$(x) becomes n\$'(x)'.
func quote(value string) string {
	if value == "" {
		return "''"
	}
	var word strings.Builder
	start := 0 // of the ordinary characters that are yet to be written
	for at := 0; at < len(value); {
		r, size := utf8.DecodeRuneInString(value[at:])
		switch {
		case strings.ContainsRune(escaped, r):
			word.WriteString(quoteOrdinary(value[start:at]) + `\` + string(r))
			start = at + size
		case r == utf8.RuneError || !unicode15.IsVisible(r):
			word.WriteString(quoteOrdinary(value[start:at]) + quoteBytes(value[at:at+size]))
			start = at + size
		case r == ' ' && strings.HasSuffix(value[:at], " "): // Browsers and one-line errors would merge two spaces.
			word.WriteString(quoteOrdinary(value[start:at]))
			start = at
		}
		at += size
	}
	return word.String() + quoteOrdinary(value[start:])
}

// quoteOrdinary quotes a text that has only visible characters, and none of escaped.
func quoteOrdinary(text string) string {
	if text == "" || plainWord.MatchString(text) {
		return text
	}
	return "'" + text + "'"
}

// quoteBytes spells a character that cannot be seen or copied by its bytes, in the form $'\033' of POSIX.1-2024.
func quoteBytes(character string) string {
	var octal strings.Builder
	for _, b := range []byte(character) {
		fmt.Fprintf(&octal, `\%03o`, b)
	}
	return "$'" + octal.String() + "'"
}
