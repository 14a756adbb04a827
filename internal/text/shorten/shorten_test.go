package shorten_test

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/text/shorten"
)

// Replicas of different versions must store the same bytes.
func TestResultsNeverChange(t *testing.T) {
	part := strings.Repeat("a", 63)
	for i, c := range []struct{ got, want string }{
		{shorten.Beginning("aäb", 2), "a"},
		{shorten.Beginning("a\xffb", 3), "ab"},
		{shorten.Text("a\xffb", 3, "…"), "a\xffb"},
		{shorten.Text("aäb", 3, "…"), "aä…"},
		{shorten.Text("aäb", 2, ""), "a"},
		{shorten.Value(part+"äb", 66), part + "äb"},
		{shorten.Value(part+"äb", 65), part + "... (66 bytes)"},
		{shorten.Value(part+"bcd", 65), part + "b... (66 bytes)"},
	} {
		if c.got != c.want {
			t.Errorf("case %d: %q, want %q", i, c.got, c.want)
		}
	}
}
