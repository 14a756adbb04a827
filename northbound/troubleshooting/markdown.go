package troubleshooting

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	tables "github.com/yuin/goldmark/extension/ast"
	"github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"
)

// chapterLevel is the Markdown level of the page's main headings.
const chapterLevel = 2

var (
	// legacyAnchor matches an HTML anchor before a heading, which keeps old links working.
	legacyAnchor = regexp.MustCompile(`^<a id="([^"]+)"></a>\s*$`)
	// notInAnchor matches the characters of a heading that GitHub and MkDocs leave out of its anchor.
	notInAnchor = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
)

// parse splits Markdown at its headings. It leaves out a heading that has no text of its own.
func parse(source []byte) []Section {
	document := goldmark.New(goldmark.WithExtensions(extension.Table)).Parser().Parse(text.NewReader(source))
	var all []Section
	var chapter string
	var formerNames []string // legacy anchors of the next heading
	for block := document.FirstChild(); block != nil; block = block.NextSibling() {
		if heading, ok := block.(*ast.Heading); ok {
			title := textOf(childrenOf(heading, source))
			if heading.Level <= chapterLevel {
				chapter = title
			}
			name := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
			all = append(all, Section{Name: name, Title: title, Chapter: chapter, legacyAnchors: formerNames})
			formerNames = nil
		} else if anchor := legacyAnchor.FindSubmatch(block.Lines().Value(source)); anchor != nil {
			formerNames = append(formerNames, string(anchor[1]))
		} else if len(all) > 0 {
			last := &all[len(all)-1]
			last.Content = append(last.Content, convert(block, source)...)
		}
	}
	return slices.DeleteFunc(all, func(section Section) bool { return len(section.Content) == 0 })
}

// convert turns a Markdown node into elements. A node of a kind without a tag here is replaced by its
// children. Raw HTML has no children, so it is dropped.
func convert(node ast.Node, source []byte) []Element {
	children := childrenOf(node, source)
	tagged := func(tag string) []Element { return []Element{{Tag: tag, Children: children}} }
	switch node := node.(type) {
	case *ast.Text:
		return []Element{{Text: inlineText(node, source)}}
	case *ast.AutoLink:
		return []Element{{Text: string(node.Label(source))}}
	case *ast.CodeBlock, *ast.FencedCodeBlock:
		return []Element{{Tag: "pre", Text: strings.TrimRight(string(node.Lines().Value(source)), "\n")}}
	case *ast.Paragraph, *ast.TextBlock:
		return tagged("p")
	case *ast.CodeSpan:
		return tagged("code")
	case *ast.Emphasis:
		if node.Level == 1 {
			return tagged("em")
		}
		return tagged("strong")
	case *ast.Link:
		return []Element{link(string(node.Destination), children)}
	case *ast.List:
		if node.IsOrdered() {
			return tagged("ol")
		}
		return tagged("ul")
	case *ast.ListItem:
		return tagged("li")
	case *tables.Table:
		return tagged("table")
	case *tables.TableHeader, *tables.TableRow:
		return tagged("tr")
	case *tables.TableCell:
		if node.Parent().Kind() == tables.KindTableHeader {
			return tagged("th")
		}
		return tagged("td")
	}
	return children
}

func childrenOf(node ast.Node, source []byte) (children []Element) {
	for child := node.FirstChild(); child != nil; child = child.NextSibling() {
		children = append(children, convert(child, source)...)
	}
	return children
}

// inlineText resolves the escapes of a text outside code, and turns the end of its line into a space.
func inlineText(node *ast.Text, source []byte) string {
	value := node.Value(source)
	if !node.IsRaw() {
		value = util.ResolveEntityNames(util.UnescapePunctuations(value))
	}
	if node.SoftLineBreak() || node.HardLineBreak() {
		return string(value) + " "
	}
	return string(value)
}

func link(destination string, children []Element) Element {
	element := Element{Tag: "a", Children: children}
	switch {
	case strings.HasPrefix(destination, "#"):
		element.Section = destination[1:]
	case strings.Contains(destination, "://"):
		element.File = destination
	default:
		element.File = path.Join(path.Dir(pagePath), destination)
	}
	return element
}

// textOf returns the plain text of the elements, without markup.
func textOf(elements []Element) string {
	var words strings.Builder
	for _, element := range elements {
		words.WriteString(element.Text + textOf(element.Children))
	}
	return words.String()
}
