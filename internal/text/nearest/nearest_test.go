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

func TestNextNameOfASeriesIsNoMisspelling(t *testing.T) {
	known, written := []string{"berlin", "hub", "hub-a", "site1", "zone-a"}, []string{"berlin", "hub", "hub-a", "site1"}
	for text, want := range map[string]string{
		"hub-b": "", "site2": "", "berlin-2": "",
		"berlni": "berlin", "Hub-A": "hub-a", "hub-A": "hub-a", "stie1": "site1", "zone-b": "zone-a",
	} {
		if got := Match(text, WithoutSameSeries(text, known, func(name string) bool { return slices.Contains(written, name) })); got != want {
			t.Errorf("%s is taken for %q, want %q", text, got, want)
		}
	}
}
