package page

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// Block is a fenced code block.
type Block struct {
	Heading  string // the last one above it
	Language string
	Text     string
}

var headingOrBlock = regexp.MustCompile("(?m)^#+ (.*)$|^```(\\w*)\n((?s:.*?))^```$")

// Blocks returns the blocks of a page in docs/, and fails the test if it has none.
func Blocks(tb testing.TB, name string) (blocks []Block) {
	tb.Helper()
	root, err := process.Root()
	if err != nil {
		tb.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(root, "docs", name))
	if err != nil {
		tb.Fatal(err)
	}
	heading := ""
	for _, m := range headingOrBlock.FindAllStringSubmatch(string(text), -1) {
		if m[1] != "" {
			heading = m[1]
			continue
		}
		blocks = append(blocks, Block{Heading: heading, Language: m[2], Text: m[3]})
	}
	if blocks == nil {
		tb.Fatalf("%s has no code blocks", name)
	}
	return blocks
}

// Section returns the blocks under one heading of a page, and fails the test if it has none.
func Section(tb testing.TB, name, heading string) []Block {
	tb.Helper()
	blocks := slices.DeleteFunc(Blocks(tb, name), func(block Block) bool { return block.Heading != heading })
	if len(blocks) == 0 {
		tb.Fatalf("%s has no code blocks under %q", name, heading)
	}
	return blocks
}
