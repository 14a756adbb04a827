package config

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

var updateDocs = flag.Bool("update", false, "write the table of docs/config.md anew")

// decodedKeys returns the path of every key that the decoder knows. It offers each key an
// empty map, and a list of one, and sees which keys the decoder looks for there.
func decodedKeys() []string {
	var paths []string
	empty := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}
	list := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq", Content: []*yaml.Node{empty}}
	d := newDecoder("x.yaml")
	d.visitKeys = func(path string, known fields) {
		if _, duration := known["nanos"]; duration {
			return // another way to write a value
		}
		for key, decodeKey := range known {
			below := input.KeyPath(listIndex.ReplaceAllString(path, ""), key)
			paths = append(paths, below)
			decodeKey(value{d, d.At(below, empty)})
			decodeKey(value{d, d.At(below, list)})
		}
	}
	value{d, d.At("", empty)}.decodeConfig(Default())
	slices.Sort(paths)
	return slices.Compact(paths)
}

func TestEveryKeyIsDescribed(t *testing.T) {
	decoded := decodedKeys()
	for _, path := range decoded {
		if _, err := Explain(path); err != nil {
			t.Errorf("give the row of %s a meaning, then run \"make docs\"", path)
		}
	}
	for _, name := range slices.Concat(KeyNames(), ignoredKeys()) {
		if !slices.Contains(decoded, listenerKeyPaths(name)[0]) {
			t.Errorf("the manual describes %s, which is no key", name)
		}
	}
	for _, ignored := range ignoredKeys() {
		if slices.ContainsFunc(Keys(), func(k Key) bool { return inSection(k.Name, ignored) }) {
			t.Errorf("%s is both described and listed as ignored", ignored)
		}
	}
}

func TestDocsAreCurrent(t *testing.T) {
	const page = "../../docs/config.md"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	parts := regexp.MustCompile(`(?s)^(.*keys\.go\. -->\n).*(<!-- End of the generated.*)$`).FindStringSubmatch(string(text))
	if parts == nil {
		t.Fatalf("%s has no generated part", page)
	}
	want := parts[1] + "\n| Key | Default | Meaning |\n|---|---|---|\n"
	for _, key := range Keys() {
		want += fmt.Sprintf("| `%s` | %s | %s |\n", key.Name, key.Default, key.Meaning)
	}
	want += "\nThese keys of upstream's files are accepted and have no effect: `" + strings.Join(ignoredKeys(), "`, `") + "`.\n\n" + parts[2]
	if *updateDocs {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(text) != want {
		t.Errorf("%s differs from the tables of keys: change those, then run \"make docs\"", page)
	}
}
