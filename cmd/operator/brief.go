package operator

import (
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"
)

// This file makes texts short enough for people. Commands and replicas write them in full, as
// -o wide shows them.

// lineWidth bounds the lines of slim-cp's tables and reports without -o wide, in characters.
const lineWidth = 100

// continued stands before the second and later lines of a sentence.
const continued = "    "

// Only whole words are shortened: a path, a SPIFFE id or a component may contain the same text.
const (
	components = `(?:^|[ "'(])[^/ ]+/[^/ ]+/[^/ ]+`
	wordEnd    = `($|[ ,;:)"']|\.(?: |$))`
)

var (
	// noInstance matches a name that means no particular instance.
	noInstance = regexp.MustCompile(`(` + components + `)/NULL_COMPONENT` + wordEnd)
	// instanceID and linkID match these ids; all links of a cluster begin alike. The id of a node may be a UUID
	// too, and stays whole, since commands take it.
	instanceID = regexp.MustCompile(`(` + components + `/[0-9a-f]{8})(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}` + wordEnd)
	linkID     = regexp.MustCompile(`\blink [0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{4}([0-9a-f]{8})` + wordEnd)
	// longTime matches a time, the word before it and the age behind it.
	longTime = regexp.MustCompile(`(^ *|: |\b(?:since|until|at) | )(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ)( \([\w.]+ ago\))?` + wordEnd)
	// unbroken matches a word with the spaces behind it. A command in quotes counts as one word.
	unbroken = regexp.MustCompile(` *(?:"[^" ][^"]{0,70}"|[^ ])+ *`)
)

// brief shortens the ids and times of a text. "link 0198c0de-0000-7000-8000-000000000001 is down
// since 2026-01-02T15:04:05Z" becomes "link …00000001 is down for 3m".
func brief(text string) string {
	if strings.Count(text, "-") < 2 && !strings.Contains(text, "/NULL_COMPONENT") { // Most cells of a long table need no search.
		return text
	}
	text = linkID.ReplaceAllString(instanceID.ReplaceAllString(noInstance.ReplaceAllString(text, "$1$2"), "$1…$2"), "link …$1$2")
	return longTime.ReplaceAllStringFunc(text, func(match string) string {
		parts := longTime.FindStringSubmatch(match)
		at, err := time.Parse(time.RFC3339, parts[2])
		switch before, age, after := parts[1], time.Since(at), parts[4]; {
		case err != nil, before == " " && parts[3] == "": // Such a sentence is about the time itself, as that of a wrong clock.
			return match
		case before == "since ":
			return "for " + roughly(age) + after
		case before == "until " && age < 0:
			return "for " + roughly(-age) + after
		case age < -time.Second: // Less is the difference between two clocks.
			return strings.TrimPrefix(before, "at ") + "in " + roughly(-age) + after
		default:
			return strings.TrimPrefix(before, "at ") + roughly(age) + " ago" + after
		}
	})
}

// roughly writes a length of time in the largest unit of which it has two.
func roughly(length time.Duration) string {
	const day = 24 * time.Hour
	for i, unit := range []time.Duration{365 * day, day, time.Hour, time.Minute} {
		if length >= 2*unit {
			return fmt.Sprintf("%d%c", length/unit, "ydhm"[i])
		}
	}
	return fmt.Sprintf("%ds", max(length, 0)/time.Second)
}

// fitted makes printable lines brief, and wraps them.
func fitted(text string) string {
	var lines []string
	for line := range strings.SplitSeq(text, "\n") {
		lines = append(lines, wrap(brief(line), lineWidth, continued)...)
	}
	return strings.Join(lines, "\n")
}

func width(text string) int { return utf8.RuneCountInString(text) }

// wrap breaks a text between words, and indents all lines but the first. A word that is longer
// than the room gets a line of its own.
func wrap(text string, room int, indent string) []string {
	if width(text) <= room {
		return []string{text}
	}
	words := strings.SplitAfter(text, " ")
	if room >= lineWidth {
		words = unbroken.FindAllString(text, -1)
	}
	lines := []string{""}
	for _, word := range words {
		if last := &lines[len(lines)-1]; strings.TrimSpace(*last) == "" || width(strings.TrimRight(*last+word, " ")) <= room {
			*last += word
		} else {
			lines = append(lines, indent+word)
		}
	}
	return mapped(lines, func(line string) string { return strings.TrimRight(line, " ") })
}

// shorten cuts the middle out of a text that is too long: names differ at both ends.
func shorten(text string, room int) string {
	if width(text) <= room {
		return text
	}
	runes := []rune(text)
	return string(runes[:room/2]) + "…" + string(runes[len(runes)-(room-1)/2:])
}

// onlyWide returns a part of a text that only -o wide shows.
func (t *tree) onlyWide(text string, args ...any) string {
	if t.format != formatWide {
		return ""
	}
	return fmt.Sprintf(text, args...)
}

// secondsText is a time in Unix seconds, in full.
func secondsText(seconds int64) string {
	if seconds == 0 {
		return absent
	}
	return time.Unix(seconds, 0).UTC().Format(time.RFC3339)
}

func nanosText(nanos int64) string { return secondsText(nanos / int64(time.Second)) }
