package diagnose

import (
	"fmt"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/internal/text/shorten"
)

const (
	// maxListed bounds how many items a line names. For the rest it gives only their number.
	maxListed = 5
	// maxShown is the length in bytes beyond which a value that a node or a caller chose is shortened
	// in a finding.
	maxShown = 253
)

func shortenValue(value string) string { return shorten.Value(value, maxShown) }

// formatTime formats t as an absolute time, followed by its age by this replica's clock.
func (c *checker) formatTime(t time.Time) string {
	if t.IsZero() {
		return "an unknown time"
	}
	if t.Sub(c.now) > time.Second { // A shorter time is the skew of another replica's clock.
		return t.UTC().Format(time.RFC3339)
	}
	age := max(c.now.Sub(t), 0).Round(time.Second)
	return fmt.Sprintf("%s (%v ago)", t.UTC().Format(time.RFC3339), age)
}

func atMost[T any](items []T, limit int) []T { return items[:min(len(items), limit)] }

// joinFirstFew joins at most maxListed words with commas, and adds the number of the rest.
func joinFirstFew(words []string) string {
	if len(words) <= maxListed {
		return strings.Join(words, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(words[:maxListed], ", "), len(words)-maxListed)
}

func plural(count int, noun string) string {
	if count != 1 {
		noun += "s"
	}
	return fmt.Sprint(count, " ", noun)
}

func timesText(count uint64) string {
	if count == 1 {
		return "once"
	}
	return fmt.Sprintf("%d times", count)
}

func groupsText(groups []string) string {
	if len(groups) == 1 {
		return "group " + groups[0]
	}
	return "groups " + joinFirstFew(groups)
}

// segmentsText returns "segment a" or "segments a, b".
func segmentsText(names []string) string {
	if len(names) == 1 {
		return "segment " + names[0]
	}
	return "segments " + joinFirstFew(names)
}
