package compat

import (
	"slices"
	"testing"
)

func TestLossesAreNamedAndAdditionsPass(t *testing.T) {
	promised := Surface{"kept": {"a", "b"}, "bare": nil, "changed": {"a=int", "b"}, "removed": nil}
	present := Surface{"kept": {"c", "b", "a"}, "bare": {"a"}, "changed": {"a=string", "b"}, "added": nil}
	want := []string{"changed has lost a=int", "removed is gone"}
	if got := present.lacks(promised.String()); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
