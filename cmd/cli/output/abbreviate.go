package output

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/internal/text/shell"
)

// This file abbreviates and wraps texts for display. Commands and replicas produce them in full, as -o
// wide shows them.

// LineWidth bounds the lines of slim-cp's tables and reports without -o wide, in characters.
const LineWidth = 100

// ContinuationIndent is put before the second and later lines of a wrapped sentence.
const ContinuationIndent = "    "

// Regexp fragments for the three components of a SLIM name and for the end of a word. They make the
// patterns below match only whole words, since a path, a SPIFFE id or a name's component may contain
// the same text.
const (
	components = `(?:^|[ "'(])[^/ ]+/[^/ ]+/[^/ ]+`
	wordEnd    = `($|[ ,;:)"']|\.(?: |$))`
)

var (
	// noInstance matches a SLIM name whose id is NULL_COMPONENT, which means no particular instance.
	noInstance = regexp.MustCompile(`(` + components + `)/NULL_COMPONENT` + wordEnd)
	// instanceID matches a name with an instance id and captures the id's beginning. linkID matches a
	// link id and captures its end, since all link ids of a cluster begin alike. A node id may be a
	// UUID too, but is not shortened, since commands take it as an argument.
	instanceID = regexp.MustCompile(`(` + components + `/[0-9a-f]{8})(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}` + wordEnd)
	linkID     = regexp.MustCompile(`\blink [0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{4}([0-9a-f]{8})` + wordEnd)
	// longTime matches an RFC 3339 time, the word before it and an optional "(… ago)" after it.
	longTime = regexp.MustCompile(`(^ *|: |\b(?:since|until|at) | )(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ)( \([\w.]+ ago\))?` + wordEnd)
	// unbreakableWord matches a word with its trailing spaces. A short text in quotes counts as one word.
	unbreakableWord = regexp.MustCompile(` *(?:"[^" ][^"]{0,70}"|[^ ])+ *`)
)

// Abbreviate shortens the ids and times of a text. "link 0198c0de-0000-7000-8000-000000000001 is down
// since 2026-01-02T15:04:05Z" becomes "link …00000001 is down for 3m". Commands stay as they are.
func Abbreviate(text string) string {
	// Most cells of a long table have no id and no time, and need none of the patterns.
	if strings.Count(text, "-") < 4 && strings.Count(text, ":") < 2 && !strings.Contains(text, "/NULL_COMPONENT") {
		return text
	}
	var brief strings.Builder
	done := 0
	for _, command := range shell.Find(text) {
		brief.WriteString(abbreviateProse(text[done:command.Start]) + text[command.Start:command.End])
		done = command.End
	}
	return brief.String() + abbreviateProse(text[done:])
}

func abbreviateProse(text string) string {
	text = linkID.ReplaceAllString(instanceID.ReplaceAllString(noInstance.ReplaceAllString(text, "$1$2"), "$1…$2"), "link …$1$2")
	return longTime.ReplaceAllStringFunc(text, func(match string) string {
		parts := longTime.FindStringSubmatch(match)
		at, err := time.Parse(time.RFC3339, parts[2])
		switch before, age, after := parts[1], time.Since(at), parts[4]; {
		case err != nil, before == " " && parts[3] == "": // Keep the time if the sentence is about the time itself, for example about a wrong clock.
			return match
		case before == "since ":
			return "for " + roughDuration(age) + after
		case before == "until " && age < 0:
			return "for " + roughTimeLeft(-age) + after
		case age < -time.Second: // Up to a second in the future counts as clock skew.
			return strings.TrimPrefix(before, "at ") + "in " + roughTimeLeft(-age) + after
		default:
			return strings.TrimPrefix(before, "at ") + roughDuration(age) + " ago" + after
		}
	})
}

// roughTimeLeft formats the time until an event. It first rounds to minutes where no seconds are shown,
// or a period of 3h that has just begun would read "2h".
func roughTimeLeft(left time.Duration) string {
	if left >= 2*time.Minute {
		left = left.Round(time.Minute)
	}
	return roughDuration(left)
}

// roughDuration formats a duration in the largest unit that fits into it at least twice.
func roughDuration(length time.Duration) string {
	const day = 24 * time.Hour
	for i, unit := range []time.Duration{365 * day, day, time.Hour, time.Minute} {
		if length >= 2*unit {
			return fmt.Sprintf("%d%c", length/unit, "ydhm"[i])
		}
	}
	return fmt.Sprintf("%ds", max(length, 0)/time.Second)
}

// fitLines abbreviates each line of a printable text, and wraps it at LineWidth.
func fitLines(text string) string {
	var lines []string
	for line := range strings.SplitSeq(text, "\n") {
		lines = append(lines, Wrap(Abbreviate(line), LineWidth, ContinuationIndent)...)
	}
	return strings.Join(lines, "\n")
}

func runeCount(text string) int { return utf8.RuneCountInString(text) }

// Wrap breaks a text between words, and indents all lines but the first. A word that is longer than
// maxWidth gets a line of its own.
func Wrap(text string, maxWidth int, indent string) []string {
	if runeCount(text) <= maxWidth {
		return []string{text}
	}
	words := strings.SplitAfter(text, " ")
	if maxWidth >= LineWidth {
		words = unbreakableWords(text)
	}
	lines := []string{""}
	for _, word := range words {
		if last := &lines[len(lines)-1]; strings.TrimSpace(*last) == "" || runeCount(strings.TrimRight(*last+word, " ")) <= maxWidth {
			*last += word
		} else {
			lines = append(lines, indent+word)
		}
	}
	return xslices.Map(lines, func(line string) string { return strings.TrimRight(line, " ") })
}

// unbreakableWords splits a text where a line may end, which is never within a command.
func unbreakableWords(text string) (words []string) {
	commands, start := shell.Find(text), 0
	for _, match := range unbreakableWord.FindAllStringIndex(text, -1) {
		end := match[1]
		if !slices.ContainsFunc(commands, func(command shell.Span) bool { return command.Start < end && end < command.End }) {
			words, start = append(words, text[start:end]), end
		}
	}
	return words
}

// elideMiddle cuts the middle out of a text that is longer than maxWidth. It keeps both ends, since
// names differ at both.
func elideMiddle(text string, maxWidth int) string {
	if runeCount(text) <= maxWidth {
		return text
	}
	runes := []rune(text)
	return string(runes[:maxWidth/2]) + "…" + string(runes[len(runes)-(maxWidth-1)/2:])
}
