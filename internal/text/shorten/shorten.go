package shorten

import (
	"fmt"
	"strings"
)

// valuePrefixBytes is how much of a long value Value keeps.
const valuePrefixBytes = 64

// Beginning returns at most the first limit bytes of a text, without a partial character or other invalid UTF-8.
func Beginning(text string, limit int) string {
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}

// Text returns a text unchanged if it fits into the limit, and otherwise its Beginning followed by suffix.
func Text(text string, limit int, suffix string) string {
	if len(text) <= limit {
		return text
	}
	return Beginning(text, limit) + suffix
}

// Middle returns a text unchanged if it fits into the limit, and otherwise its beginning and its end.
func Middle(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return Beginning(text, limit/2) + "..." + strings.ToValidUTF8(text[len(text)-limit/2:], "")
}

// Value returns a value unchanged if it fits into the limit, and otherwise its first bytes and its length.
func Value(value string, limit int) string {
	if len(value) <= limit {
		return value
	}
	return fmt.Sprintf("%s... (%d bytes)", Beginning(value, valuePrefixBytes), len(value))
}
