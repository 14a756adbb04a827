package nearest

import (
	"iter"
	"regexp"
	"strings"
)

const (
	// maxCompared bounds the bytes in which two texts may differ and still be compared.
	maxCompared = 64
	// maxWork bounds the pairs of bytes that one search compares: some 50 ms.
	maxWork = 20_000_000
)

// Match returns the first of the candidates that are nearest to a text, or "" if none is near.
// Case does not count, and "node-1" is near to "berlin/node-1".
func Match(text string, candidates iter.Seq[string]) (best string) {
	text = strings.ToLower(text)
	least, work := (len(text)+1)/3+1, 0 // up to a third may differ
	for candidate := range candidates {
		folded := strings.ToLower(candidate)
		a, b := differing(text, folded)
		distance := least
		switch {
		case candidate == "":
		case a == b, strings.HasSuffix(folded, "/"+text):
			return candidate
		case max(len(a)-len(b), len(b)-len(a)) < least && max(len(a), len(b)) <= maxCompared && work < maxWork:
			distance, work = Distance(a, b), work+len(a)*len(b)
		}
		if distance < least {
			best, least = candidate, distance
		}
	}
	return best
}

// Hint returns Match as the end of a message, or "".
func Hint(text string, candidates iter.Seq[string]) string {
	if match := Match(text, candidates); match != "" {
		return "; did you mean " + match + "?"
	}
	return ""
}

// Names yields the name of each item, as Match and Hint take their candidates.
func Names[T any](items iter.Seq[T], name func(T) string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for item := range items {
			if !yield(name(item)) {
				return
			}
		}
	}
}

// differing returns two texts without their common beginning and end.
func differing(a, b string) (string, string) {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return a, b
}

// Distance counts the characters to insert, delete, replace or swap with their
// neighbour to make one text of another.
func Distance(a, b string) int {
	var beforeLast []int
	last := make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := range len(a) {
		row := make([]int, len(b)+1)
		row[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			row[j+1] = min(last[j+1]+1, row[j]+1, last[j]+cost)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], beforeLast[j-1]+1)
			}
		}
		beforeLast, last = last, row
	}
	return last[len(b)]
}

// counter matches the end of a name that counts the members of a series: a number, or a letter behind a separator.
var counter = regexp.MustCompile(`(?:[-_.]?[0-9]+|[-_.][a-zA-Z])$`)

// sameSeries reports whether two names differ only in a counter at their end, as hub-a and hub-b, or
// site and site-2. Somebody who writes both has misspelt neither.
func sameSeries(a, b string) bool {
	return !strings.EqualFold(a, b) && counter.ReplaceAllString(a, "") == counter.ReplaceAllString(b, "")
}

// Beside yields the candidates for a text that was written beside other names. It leaves out each
// candidate that was written too, and is of the text's series.
func Beside(text string, candidates []string, written func(string) bool) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, candidate := range candidates {
			if written(candidate) && sameSeries(text, candidate) {
				continue
			}
			if !yield(candidate) {
				return
			}
		}
	}
}
