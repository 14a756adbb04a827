package shell

import (
	"slices"
	"strings"
)

// verb stands for a value in a format.
const verb = "%s"

// constant is the type of a format. No other package can name it, so the compiler accepts only a constant.
type constant string

// Command returns a command line for a POSIX shell. The format is the program's own text, with single spaces
// between its words, and each %s in it takes the next value, quoted. Pass values whole and as they are:
//
//	Command("slim-cp node forget %s", "a/b c")        slim-cp node forget 'a/b c'
//	Command("slim-cp group add %s --force", "-x")     slim-cp group add --force -- -x
//
// As the second line shows, an operand that begins with a dash goes behind "--". A value that follows an
// option counts as that option's, so write the operands before the options.
//
// In a sentence, put the result between double quotes with "%s", since %q would undo its quoting.
func Command(format constant, values ...string) string {
	var line, operands []string
	previous := ""
	for pattern := range strings.SplitSeq(string(format), " ") {
		count := min(strings.Count(pattern, verb), len(values))
		isOperand := !isOption(pattern) && !isOption(previous) && !isOperator(previous)
		looksLikeOption := strings.HasPrefix(pattern, verb) && count > 0 && isOption(values[0])
		word := fill(pattern, values[:count])
		switch {
		case isOperator(pattern):
			line, operands = append(appendOperands(line, operands), word), nil
		case isOperand && (looksLikeOption || len(operands) > 0):
			operands = append(operands, word)
		default:
			line = append(line, word)
		}
		previous, values = pattern, values[count:]
	}
	return strings.Join(appendOperands(line, operands), " ")
}

func isOption(word string) bool { return strings.HasPrefix(word, "-") }

// isOperator reports whether a word of a format ends the arguments of a program.
func isOperator(word string) bool { return slices.Contains([]string{"|", "&", "&&", "<", ">"}, word) }

// appendOperands appends the operands that must follow "--", if there are any.
func appendOperands(line, operands []string) []string {
	if len(operands) == 0 {
		return line
	}
	return slices.Concat(line, []string{"--"}, operands)
}

// fill replaces the verbs in one word of a format by the quoted values.
func fill(pattern string, values []string) string {
	var word strings.Builder
	for _, value := range values {
		before, after, _ := strings.Cut(pattern, verb)
		word.WriteString(before + quote(value))
		pattern = after
	}
	return word.String() + pattern
}
