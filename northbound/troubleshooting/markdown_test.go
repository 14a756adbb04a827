package troubleshooting

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/docs"
)

func TestMarkdownBecomesElements(t *testing.T) {
	for markdown, want := range map[string]string{
		"one\ntwo \\* &amp; `a\\*b`": `[{"tag":"p","children":[{"text":"one "},{"text":"two * \u0026 "},{"tag":"code","children":[{"text":"a\\*b"}]}]}]`,
		"[a](#b)":                    `[{"tag":"p","children":[{"tag":"a","children":[{"text":"a"}],"section":"b"}]}]`,
		"[a](../b.yaml)":             `[{"tag":"p","children":[{"tag":"a","children":[{"text":"a"}],"file":"b.yaml"}]}]`,
		"```sh\n# a\nb\n```":         `[{"tag":"pre","text":"# a\nb"}]`,
		"<!-- a -->\n\n1. **b**":     `[{"tag":"ol","children":[{"tag":"li","children":[{"tag":"p","children":[{"tag":"strong","children":[{"text":"b"}]}]}]}]}]`,
		"| a |\n|---|\n| b |": `[{"tag":"table","children":[{"tag":"tr","children":[{"tag":"th","children":[{"text":"a"}]}]},` +
			`{"tag":"tr","children":[{"tag":"td","children":[{"text":"b"}]}]}]}]`,
	} {
		got, err := json.Marshal(parse([]byte("# Title\n\n" + markdown))[0].Content)
		if err != nil || string(got) != want {
			t.Errorf("%q becomes %s, %v", markdown, got, err)
		}
	}
}

func TestSectionIsFoundByItsNameItsFormerNameAndTheHelpOfAFinding(t *testing.T) {
	for _, name := range []string{"a-link-fails-or-is-down", "a-link-fails", pagePath + "#a-link-fails"} {
		if section, _ := Find(name); section.Title != "A link fails or is down" || section.Chapter != "Nodes and messages" {
			t.Errorf("%s leads to %q in %q", name, section.Title, section.Chapter)
		}
	}
	for _, name := range []string{"", "nodes-and-messages", "another.md#a-link-fails"} {
		if section, ok := Find(name); ok {
			t.Errorf("%q leads to %q", name, section.Title)
		}
	}
}

// The page may come to use Markdown that convert does not know.
func TestSectionsHaveEveryWordOfThePageAndLinkToEachOther(t *testing.T) {
	var shown strings.Builder
	var visit func([]Element)
	visit = func(elements []Element) {
		for _, element := range elements {
			if _, ok := Find(element.Section); element.Section != "" && !ok {
				t.Errorf("a link leads to %q, which is no section", element.Section)
			}
			shown.WriteString(element.Text)
			visit(element.Children)
		}
	}
	for _, section := range Sections() {
		visit(section.Content)
	}
	notContent := regexp.MustCompile("(?m)^#+ .*|^<.*>$|^```.*|\\]\\([^)]*\\)")
	letters := func(text string) []string { return regexp.MustCompile(`\pL`).FindAllString(text, -1) }
	got, want := letters(shown.String()), letters(notContent.ReplaceAllString(docs.Troubleshooting, ""))
	if !slices.Equal(got, want) {
		same := 0
		for same < min(len(got), len(want)) && got[same] == want[same] {
			same++
		}
		t.Errorf("the sections differ from the page after %q", strings.Join(want[max(0, same-60):same], ""))
	}
}
