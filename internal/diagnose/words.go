package diagnose

import (
	"fmt"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/internal/shorten"
)

const (
	// maxNamed bounds how many of something a line names. Of the others it gives the number.
	maxNamed = 5
	// maxShown is the length up to which a value from outside stands whole in a text.
	maxShown = 253
)

func shown(value string) string { return shorten.Value(value, maxShown) }

// at says when something was, in absolute time and as its age by this replica's
// clock.
func (c *checker) at(t time.Time) string {
	if t.IsZero() {
		return "an unknown time"
	}
	age := max(c.now.Sub(t), 0).Round(time.Second)
	return fmt.Sprintf("%s (%v ago)", t.UTC().Format(time.RFC3339), age)
}

func atMost[T any](items []T, limit int) []T { return items[:min(len(items), limit)] }

// some joins words for people: at most maxNamed of them.
func some(words []string) string {
	if len(words) <= maxNamed {
		return strings.Join(words, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(words[:maxNamed], ", "), len(words)-maxNamed)
}

func plural(count int, noun string) string {
	if count != 1 {
		noun += "s"
	}
	return fmt.Sprint(count, " ", noun)
}

func times(count uint64) string {
	if count == 1 {
		return "once"
	}
	return fmt.Sprintf("%d times", count)
}

func groupsText(groups []string) string {
	if len(groups) == 1 {
		return "group " + groups[0]
	}
	return "groups " + some(groups)
}

// inSegments says in which segments something is.
func inSegments(names []string) string {
	if len(names) == 1 {
		return "segment " + names[0]
	}
	return "segments " + some(names)
}
