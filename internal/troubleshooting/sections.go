package troubleshooting

import (
	_ "embed" // for the page
	"slices"
	"strings"
	"sync"
)

// page is where the original is in the repository. The help of a finding is this path and an anchor.
const page = "docs/troubleshooting.md"

//go:embed troubleshooting.md
var source string

// Section is a heading of the page, and what stands between it and the next one.
type Section struct {
	// Name is the anchor of the heading.
	Name  string `json:"name"`
	Title string `json:"title"`
	// Chapter is the title of the main heading that the section stands under, or its own.
	Chapter string    `json:"chapter"`
	Content []Element `json:"content,omitempty"`

	// formerNames are anchors that the page keeps for older links.
	formerNames []string
}

// Element is a piece of a section: a text, or an HTML element with its children. A page can show it
// without turning a string into markup.
type Element struct {
	// Tag is one of p, pre, ul, ol, li, table, tr, th, td, code, em, strong and a. It is empty for a text.
	Tag      string    `json:"tag,omitempty"`
	Text     string    `json:"text,omitempty"`
	Children []Element `json:"children,omitempty"`
	// A link has one of these two. Section is the name of another section, and File is the path and
	// anchor of something else in the repository, or a URL.
	Section string `json:"section,omitempty"`
	File    string `json:"file,omitempty"`
}

var sections = sync.OnceValue(func() []Section { return parse([]byte(source)) })

// Sections returns all sections in the order of the page. The caller must not change them.
func Sections() []Section { return sections() }

// Find returns the section with a name. It also takes the help of a finding, which ends in that name.
func Find(name string) (Section, bool) {
	name = strings.TrimPrefix(name, page+"#")
	for _, section := range Sections() {
		if section.Name == name || slices.Contains(section.formerNames, name) {
			return section, true
		}
	}
	return Section{}, false
}
