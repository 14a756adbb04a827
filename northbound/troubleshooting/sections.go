package troubleshooting

import (
	"slices"
	"strings"
	"sync"

	"github.com/slim-cp/slim-cp/docs"
)

// pagePath is the path of the original page in the repository. A finding's help link is this path and an anchor.
const pagePath = "docs/troubleshooting.md"

// Section is a heading of the page, with the content up to the next heading.
type Section struct {
	// Name is the anchor of the heading.
	Name  string `json:"name"`
	Title string `json:"title"`
	// Chapter is the title of the main heading above the section, or the section's own title if it is a
	// main heading.
	Chapter string    `json:"chapter"`
	Content []Element `json:"content,omitempty"`

	// legacyAnchors are anchors that the page keeps for older links.
	legacyAnchors []string
}

// Element is a piece of a section: plain text, or an HTML element with its children. A web page can
// render it without parsing a string as markup.
type Element struct {
	// Tag is one of p, pre, ul, ol, li, table, tr, th, td, code, em, strong and a. It is empty for a text.
	Tag      string    `json:"tag,omitempty"`
	Text     string    `json:"text,omitempty"`
	Children []Element `json:"children,omitempty"`
	// A link sets either Section or File. Section is the name of another section. File is a path and
	// anchor elsewhere in the repository, or a URL.
	Section string `json:"section,omitempty"`
	File    string `json:"file,omitempty"`
}

var sections = sync.OnceValue(func() []Section { return parse([]byte(docs.Troubleshooting)) })

// Sections returns all sections in the order of the page. The caller must not change them.
func Sections() []Section { return sections() }

// Find returns the section with the given name. It also accepts a finding's help link, which ends in that name.
func Find(name string) (Section, bool) {
	name = strings.TrimPrefix(name, pagePath+"#")
	for _, section := range Sections() {
		if section.Name == name || slices.Contains(section.legacyAnchors, name) {
			return section, true
		}
	}
	return Section{}, false
}
