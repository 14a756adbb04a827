package nearest

import (
	"slices"
	"strings"
	"testing"
)

func TestMatch(t *testing.T) {
	known := []string{"", "berlin/node-1", "berlin/node-12", "paris/edge"}
	for text, want := range map[string]string{
		"berlin/node1":            "berlin/node-1",
		"brelin/node-12":          "berlin/node-12",
		"PARIS/Edge":              "paris/edge",
		"edge":                    "paris/edge",
		"x":                       "",
		"tokyo/gateway":           "",
		strings.Repeat("x", 5000): "",
	} {
		if got := Match(text, slices.Values(known)); got != want {
			t.Errorf("%.20s: got %q, want %q", text, got, want)
		}
	}
}
