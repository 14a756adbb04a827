package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/text/shell"
	"github.com/slim-cp/slim-cp/northbound/troubleshooting"
)

// codeSpace stands for a space within code until the lines are wrapped, so that a command stays on one
// line and can be pasted.
const codeSpace = "\x00"

// sectionWriter lays out a section of the troubleshooting guide for a terminal.
type sectionWriter struct {
	// references are the targets of the section's hyperlinks. The text cites them by number, starting at 1.
	references []string
}

// sectionText renders a section of the troubleshooting guide: its title, its wrapped text, and a
// numbered list of the targets of its hyperlinks.
func sectionText(section troubleshooting.Section, colours output.Palette) string {
	var w sectionWriter
	lines := append([]string{colours.Paint(output.Bold, section.Title), ""}, w.blocks(section.Content, "")...)
	if len(w.references) > 0 {
		lines = append(lines, "")
	}
	for i, reference := range w.references {
		lines = append(lines, fmt.Sprintf("[%d] %s", i+1, reference))
	}
	return strings.ReplaceAll(strings.Join(lines, "\n"), codeSpace, " ") + "\n"
}

// blocks returns the lines of paragraphs, lists, tables and code, with an empty line between any two.
func (w *sectionWriter) blocks(elements []troubleshooting.Element, indent string) (lines []string) {
	for i, element := range elements {
		if i > 0 {
			lines = append(lines, "")
		}
		switch element.Tag {
		case "pre":
			for line := range strings.SplitSeq(element.Text, "\n") {
				lines = append(lines, indent+output.ContinuationIndent+line)
			}
		case "ul", "ol":
			lines = append(lines, w.list(element, indent)...)
		case "table":
			lines = append(lines, w.table(element.Children, indent)...)
		default:
			lines = append(lines, output.Wrap(indent+w.inline(element.Children), output.LineWidth, indent)...)
		}
	}
	return lines
}

func (w *sectionWriter) list(list troubleshooting.Element, indent string) (lines []string) {
	for i, item := range list.Children {
		marker := indent + "- "
		if list.Tag == "ol" {
			marker = fmt.Sprintf("%s%d. ", indent, i+1)
		}
		own := w.blocks(item.Children, strings.Repeat(" ", len(marker)))
		if len(own) > 0 {
			own[0] = marker + own[0][len(marker):]
		}
		lines = append(lines, own...)
	}
	return lines
}

// table formats each cell of a table as a line that begins with its column's heading. The cells contain
// whole sentences, so columns would not fit a terminal. The first row has the headings.
func (w *sectionWriter) table(rows []troubleshooting.Element, indent string) (lines []string) {
	for i, row := range rows[1:] {
		if i > 0 {
			lines = append(lines, "")
		}
		for column, cell := range row.Children {
			line := w.inline(rows[0].Children[column].Children) + ": " + w.inline(cell.Children)
			if column > 0 {
				line = "  " + line
			}
			lines = append(lines, output.Wrap(indent+line, output.LineWidth, indent+output.ContinuationIndent)...)
		}
	}
	return lines
}

func (w *sectionWriter) inline(elements []troubleshooting.Element) string {
	var text strings.Builder
	for _, element := range elements {
		words := element.Text + w.inline(element.Children)
		switch element.Tag {
		case "code":
			words = "`" + strings.ReplaceAll(words, " ", codeSpace) + "`"
		case "a":
			words += fmt.Sprintf("[%d]", w.reference(element))
		}
		text.WriteString(words)
	}
	return text.String()
}

// reference returns the footnote number of a link. Links with the same target share a number.
func (w *sectionWriter) reference(link troubleshooting.Element) int {
	target := link.File
	if link.Section != "" {
		target = shell.Command("slim-cp troubleshoot %s", link.Section)
	}
	if !slices.Contains(w.references, target) {
		w.references = append(w.references, target)
	}
	return slices.Index(w.references, target) + 1
}
