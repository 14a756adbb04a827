package cmdline

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

// TestDurations: whatever Go writes without a fraction means the same to us.
func TestDurations(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := time.Duration(rapid.Int64Range(0, 1<<40).Draw(t, "ms")) * time.Millisecond
		whole, rest := want.Truncate(time.Second), want%time.Second
		text := whole.String() + " " + rest.String()
		got, err := ParseDuration(text)
		if err != nil || got != want {
			t.Fatalf("parseDuration(%q) = %v, %v; want %v", text, got, err, want)
		}
	})
	for text, want := range map[string]time.Duration{
		"2w": 14 * 24 * time.Hour, "1y": 31_556_926 * time.Second, "7us 3ns": 7003, " 1 m\t30 s": 90 * time.Second,
	} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("parseDuration(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", " ", "5", "1.5s", "-1s", "s", "1x", "1s5", "400y", "99999999999999999999s", "9223372036s1000ms"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("parseDuration(%q) = %v, want an error", text, got)
		}
	}
}
