package input

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// durationUnits are the units of upstream's duration syntax. A year is 365.2422 days.
var durationUnits = map[string]time.Duration{
	"ns": time.Nanosecond,
	"us": time.Microsecond,
	"ms": time.Millisecond,
	"s":  time.Second,
	"m":  time.Minute,
	"h":  time.Hour,
	"d":  24 * time.Hour,
	"w":  7 * 24 * time.Hour,
	"y":  31_556_926 * time.Second,
}

// ParseDuration parses a duration in upstream's syntax: one or more groups of digits, each with a unit.
// White space is ignored. It returns false for any other text, and for more than 292 years.
func ParseDuration(text string) (total time.Duration, ok bool) {
	const numerals = "0123456789"
	text = strings.Join(strings.Fields(text), "")
	for {
		digits := len(text) - len(strings.TrimLeft(text, numerals))
		letters := strings.IndexAny(text[digits:], numerals)
		if letters < 0 {
			letters = len(text) - digits
		}
		unit, known := durationUnits[text[digits:digits+letters]]
		count, err := strconv.ParseInt(text[:digits], 10, 64)
		if !known || err != nil || time.Duration(count) > (math.MaxInt64-total)/unit {
			return 0, false
		}
		total += time.Duration(count) * unit
		if text = text[digits+letters:]; text == "" {
			return total, true
		}
	}
}
