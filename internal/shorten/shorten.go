package shorten

import (
	"fmt"
	"strings"
)

// shownPart is what Value shows of a long value.
const shownPart = 64

// Beginning returns what fits into the limit, without half a character or other invalid UTF-8.
func Beginning(text string, limit int) string {
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}

// Text returns a text as it is if it fits into the limit, or else its Beginning and a mark.
func Text(text string, limit int, mark string) string {
	if len(text) <= limit {
		return text
	}
	return Beginning(text, limit) + mark
}

// Value returns a value as it is if it fits into the limit, or else its first bytes and its length.
func Value(value string, limit int) string {
	if len(value) <= limit {
		return value
	}
	return fmt.Sprintf("%s... (%d bytes)", Beginning(value, shownPart), len(value))
}
