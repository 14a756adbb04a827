// Package docs_test checks what the documentation says of the code.
package docs_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	// pageLink is a link to a place in the repository.
	pageLink = regexp.MustCompile(`\]\(([^):\s]*)\)`)
	heading  = regexp.MustCompile(`(?m)^#+ (.*)$`)
	anchorID = regexp.MustCompile(`<a id="([^"]+)">`)
	// dropped are the characters that a heading's anchor leaves out.
	dropped = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
)

// anchors returns what a link to a part of a page may name.
func anchors(text string) map[string]bool {
	found := map[string]bool{}
	text = regexp.MustCompile("(?ms)^```.*?^```$").ReplaceAllString(text, "") // comments of scripts begin with # too
	for _, match := range heading.FindAllStringSubmatch(text, -1) {
		found[strings.ReplaceAll(dropped.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-")] = true
	}
	for _, match := range anchorID.FindAllStringSubmatch(text, -1) {
		found[match[1]] = true
	}
	return found
}

func TestLinksLeadSomewhere(t *testing.T) {
	var pages []string
	for _, pattern := range []string{"../*.md", "*.md", "cli/*.md", "../test/*.md"} {
		found, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, found...)
	}
	links, parts := 0, map[string]map[string]bool{} // by page
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range pageLink.FindAllStringSubmatch(string(text), -1) {
			links++
			path, anchor, _ := strings.Cut(match[1], "#")
			target := page
			if path != "" {
				target = filepath.Join(filepath.Dir(page), path)
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: link %s: %v", page, match[1], err)
				continue
			}
			if anchor == "" {
				continue
			}
			content, err := os.ReadFile(target)
			if err != nil {
				t.Fatal(err)
			}
			if parts[target] == nil {
				parts[target] = anchors(string(content))
			}
			if !parts[target][anchor] {
				t.Errorf("%s: %s has no part %q", page, target, anchor)
			}
		}
	}
	if links < 50 {
		t.Errorf("%d links were found", links)
	}
}

// Every page is in the README's table of pages.
func TestEveryPageIsListed(t *testing.T) {
	index, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	pages, err := filepath.Glob("*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		if !strings.Contains(string(index), "](docs/"+page+")") {
			t.Errorf("README.md does not list %s", page)
		}
	}
}
