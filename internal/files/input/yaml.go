package input

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
	"golang.org/x/text/unicode/norm"
)

const (
	// maxDepth bounds how deep maps and lists are nested. Real files need ten levels.
	maxDepth = 200
	// curlyQuotes are the typographic quotes that word processors substitute for plain quotes.
	curlyQuotes = "“”„‟‘’‚‛«»"
)

// ParseYAML returns the root of the single document in a file, or nil if there is none. The error is a
// Problem, whose text contains no value from the file.
func ParseYAML(content []byte, kind Kind) (*yaml.Node, error) {
	text := string(ToUTF8(content))
	if err := checkCharacters(text); err != nil {
		return nil, err
	}
	entries := -strings.Count(text, "\r\n") // Such a pair ends one line, and is counted twice below.
	for _, separator := range []string{"\n", "\r", "\u0085", "\u2028", "\u2029", ",", "[", "{"} {
		entries += strings.Count(text, separator)
	}
	// Estimate the entries before parsing. The count above has one for each line, so add those that can
	// share a line: nested list items ("- -") and explicit keys ("? ").
	if entries+strings.Count(text, "- -")+strings.Count(text, "? ") > kind.maxEntries {
		return nil, Problem{Text: fmt.Sprintf("more than %d lines and entries, the limit for %s", kind.maxEntries, kind.name)}
	}
	root, err := SingleDocument(strings.NewReader(text))
	if _, ours := errors.AsType[Problem](err); err != nil && !ours {
		return nil, syntaxError(err)
	}
	if root == nil {
		return nil, err
	}
	if err := checkKeys(root, invisibleRunes(text)); err != nil {
		return nil, err
	}
	return root, nil
}

// invisibleRunes returns the invisible characters that a text has.
func invisibleRunes(text string) map[rune]bool {
	found := map[rune]bool{}
	for _, r := range text {
		if isInvisible(r) {
			found[r] = true
		}
	}
	return found
}

// checkKeys returns a Problem for the first key with one of the invisible characters of its file. Such
// a key looks like a known one, but would be ignored with all that is below it. A character that the
// file has only as an escape, as in "\u200c", is visible there, so a name that needs it can be written.
func checkKeys(node *yaml.Node, invisible map[rune]bool) error {
	for i, child := range node.Content {
		isKey := node.Kind == yaml.MappingNode && i%2 == 0
		if at := strings.IndexFunc(child.Value, func(r rune) bool { return invisible[r] }); isKey && at >= 0 {
			r, _ := utf8.DecodeRuneInString(child.Value[at:])
			remedy := "type the line again, or write the character as an escape in double quotes if it is meant"
			if string(r) == BOM {
				remedy = "it is a byte order mark, as between joined files: save each of them without one"
			}
			return Problem{Line: child.Line, Text: fmt.Sprintf("a key has the invisible character %U: %s", r, remedy)}
		}
		if err := checkKeys(child, invisible); err != nil {
			return err
		}
	}
	return nil
}

// SingleDocument returns the root of the only document in a YAML stream, or nil if there is none. Empty
// documents are ignored, since tools write "---" before and after their output.
func SingleDocument(from io.Reader) (root *yaml.Node, err error) {
	for stream := yaml.NewDecoder(from); ; {
		var document yaml.Node
		switch err := stream.Decode(&document); {
		case errors.Is(err, io.EOF):
			return root, nil
		case err != nil:
			return nil, err
		case document.Content[0].ShortTag() == "!!null":
			continue
		case root != nil:
			return nil, Problem{Line: document.Line, Text: "a second document: accepted: one document in a file"}
		}
		root = document.Content[0]
		if line := firstLineTooDeep(root, maxDepth); line != 0 {
			return nil, Problem{Line: line, Text: fmt.Sprintf("nested more than %d levels deep: accepted: fewer levels", maxDepth)}
		}
		root.HeadComment = strings.TrimSpace(document.HeadComment + "\n\n" + root.HeadComment)
		root.FootComment = strings.TrimSpace(root.FootComment + "\n\n" + document.FootComment)
	}
}

// firstLineTooDeep returns the line of the first node that is nested deeper than levels, or 0 if there is none.
func firstLineTooDeep(node *yaml.Node, levels int) int {
	if levels < 0 {
		return node.Line
	}
	for _, child := range node.Content {
		if line := firstLineTooDeep(child, levels-1); line != 0 {
			return line
		}
	}
	return 0
}

// checkCharacters reports invalid UTF-8 and control characters with their line. The YAML library
// rejects them without naming a line.
func checkCharacters(text string) error {
	line := 1
	for at, r := range text {
		switch {
		case r == '\n':
			line++
		case r == utf8.RuneError && !strings.HasPrefix(text[at:], string(utf8.RuneError)):
			return Problem{Line: line, Text: "not YAML: a byte that is not UTF-8, as from Windows-1252: save the file as UTF-8"}
		case r == 0:
			return Problem{Line: line, Text: "not YAML: a zero byte, as in UTF-32 or in UTF-16 without a byte order mark: " +
				"save the file as UTF-8"}
		case unicode.IsControl(r) && r != '\t' && r != '\r' && r != '\u0085':
			return Problem{Line: line, Text: fmt.Sprintf("not YAML: the control character %U: "+
				"remove it, and check that this is a text file", r)}
		}
	}
	return nil
}

// libraryError parses the YAML library's error text, which is the only source of the line number.
var libraryError = regexp.MustCompile(`(?s)^(?:yaml: )?(?:line (\d+): )?(.*)$`)

// syntaxError returns an error of the YAML library as a Problem. The library's texts describe its
// parser, and its line may be the one before the fault, so the usual mistakes follow.
func syntaxError(err error) error {
	const usualMistakes = "usual causes nearby: a tab, the indentation, a pasted quote or space, a backslash in double quotes, * or ${…} without quotes, %YAML 1.2"
	parts := libraryError.FindStringSubmatch(err.Error())
	line, _ := strconv.Atoi(parts[1]) // 0 if the error names no line
	return Problem{Line: line, Text: "not YAML: " + parts[2] + "; " + usualMistakes}
}

// CharWarning returns a warning if a key or a value has characters that are probably unintended, such
// as curly quotes or invisible characters. Otherwise it returns "".
func CharWarning(node *yaml.Node) string {
	first, _ := utf8.DecodeRuneInString(node.Value)
	if node.Kind == yaml.ScalarNode && node.Style == 0 && strings.ContainsRune(curlyQuotes, first) {
		return `curly quotes, which are read as a part of the text: write " or '`
	}
	if at := strings.IndexFunc(node.Value, isInvisible); at >= 0 {
		r, _ := utf8.DecodeRuneInString(node.Value[at:])
		return fmt.Sprintf("the invisible character %U, which is read as a part of the text: type the line again", r)
	}
	if !norm.NFC.IsNormalString(node.Value) {
		return "an accent that is a character of its own, so the text differs from the same one typed elsewhere: type it again"
	}
	return ""
}

// WhitespaceWarning returns a warning if a value that was read from a file is blank, or is one line
// with white space around it. Otherwise it returns "".
func WhitespaceWarning(bare string) string {
	switch trimmed := strings.TrimSpace(bare); {
	case trimmed == "":
		return "is empty"
	case trimmed != bare && !strings.Contains(trimmed, "\n"):
		return "begins or ends with white space, which is read as a part of the value"
	}
	return ""
}

// CharWarnings returns the CharWarning of a node and of all its descendants.
func CharWarnings(node *yaml.Node) (all []error) {
	if node == nil {
		return nil
	}
	if warning := CharWarning(node); warning != "" {
		all = append(all, Problem{Line: node.Line, Text: warning})
	}
	for _, child := range node.Content {
		all = append(all, CharWarnings(child)...)
	}
	return all
}
