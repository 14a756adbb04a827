package compat

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestLossesAreNamedAndAdditionsPass(t *testing.T) {
	promised := Surface{"kept": {"a", "b"}, "bare": nil, "changed": {"a=int", "b"}, "removed": nil}
	present := Surface{"kept": {"c", "b", "a"}, "bare": {"a"}, "changed": {"a=string", "b"}, "added": nil}
	want := []string{"changed has lost a=int", "removed is gone"}
	if got := present.Lacks(promised.String()); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyWhatEveryRunSawIsRecorded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kind.txt")
	for _, run := range []Surface{{"both": {"a", "b"}, "bare": nil, "first": nil}, {"both": {"b", "c"}, "bare": nil, "second": nil}} {
		if err := run.recordIn(path); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != "bare:\nboth: b\n" {
		t.Errorf("recorded %q, %v", got, err)
	}
}
