package nearest

import (
	"iter"
	"regexp"
	"strings"
)

const (
	// maxComparedBytes is the longest differing part of two texts for which the edit distance is computed.
	maxComparedBytes = 64
	// maxWork limits the pairs of bytes that one search compares, to about 50 ms of work.
	maxWork = 20_000_000
)

// Match returns the candidate with the smallest edit distance from a text, or "" if none is close. The
// first of equally close candidates wins. Case is ignored, and "node-1" matches "berlin/node-1".
func Match(text string, candidates iter.Seq[string]) (best string) {
	text = strings.ToLower(text)
	least, work := (len(text)+1)/3+1, 0 // up to a third of the text may differ
	for candidate := range candidates {
		folded := strings.ToLower(candidate)
		a, b := trimCommonAffixes(text, folded)
		distance := least
		switch {
		case candidate == "":
		case a == b, strings.HasSuffix(folded, "/"+text):
			return candidate
		case max(len(a)-len(b), len(b)-len(a)) < least && max(len(a), len(b)) <= maxComparedBytes && work < maxWork:
			distance, work = Distance(a, b), work+len(a)*len(b)
		}
		if distance < least {
			best, least = candidate, distance
		}
	}
	return best
}

// Hint returns "; did you mean X?" for the result of Match, or "" if nothing matches.
func Hint(text string, candidates iter.Seq[string]) string {
	if match := Match(text, candidates); match != "" {
		return "; did you mean " + match + "?"
	}
	return ""
}

// Names yields the name of each item, as candidates for Match and Hint.
func Names[T any](items iter.Seq[T], name func(T) string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for item := range items {
			if !yield(name(item)) {
				return
			}
		}
	}
}

// trimCommonAffixes returns two texts without their common prefix and suffix.
func trimCommonAffixes(a, b string) (string, string) {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return a, b
}

// Distance returns the edit distance between two texts: the number of insertions, deletions,
// replacements and swaps of adjacent bytes that turn one into the other.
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

// counterSuffix matches the suffix that numbers the names of a series: a number, or a separator and a letter.
var counterSuffix = regexp.MustCompile(`(?:[-_.]?[0-9]+|[-_.][a-zA-Z])$`)

// sameSeries reports whether two names differ only in a counter at their end, like hub-a and hub-b, or
// site and site-2. A user who writes both has misspelt neither.
func sameSeries(a, b string) bool {
	return !strings.EqualFold(a, b) && counterSuffix.ReplaceAllString(a, "") == counterSuffix.ReplaceAllString(b, "")
}

// WithoutSameSeries filters the candidates for a "did you mean" hint. It skips a candidate that differs
// from text only in a final counter, like hub-a and hub-b, if the user has also written that candidate.
func WithoutSameSeries(text string, candidates []string, written func(string) bool) iter.Seq[string] {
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
