package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestEachMistakeIsFound(t *testing.T) {
	found, err := check([]string{"./testdata/handlers"}, "/handlers.Next")
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile("testdata/handlers/handlers.go")
	if err != nil {
		t.Fatal(err)
	}
	all := strings.Join(found, "\n")
	for i, line := range strings.Split(string(source), "\n") {
		if strings.HasSuffix(line, "// wrong") != strings.Contains(all, fmt.Sprintf("handlers.go:%d:", i+1)) {
			t.Errorf("line %d is misjudged: %s", i+1, line)
		}
	}
}
