package troubleshooting

import (
	"regexp"
	"slices"
	"strings"
)

// Code is a finding's reason or an alert's name.
type Code struct {
	Name string
	// Meaning explains a reason in a few words. It is empty for an alert.
	Meaning string
	// Section is the name of the section that has the help.
	Section string
}

var (
	// sectionInURL matches the section at the end of a URL of the page, on GitHub, on the manual's site or in the console.
	sectionInURL = regexp.MustCompile(`(?:troubleshooting(?:\.md|\.html|/)?#|help\?section=)([\w-]+)$`)
	// nameLike matches a query that is written like a name, a code or a URL, and not as words.
	nameLike = regexp.MustCompile(`^\S*[-_#/]\S*$`)
	word     = regexp.MustCompile(`[\pL\pN]+`)
)

// Codes returns the rows of the page's table of reasons, and the alerts that its sections name after "Alert:" or "Alerts:".
func Codes() (codes []Code) {
	for _, section := range Sections() {
		for _, block := range section.Content {
			switch {
			case section.Name == "reasons" && block.Tag == "table":
				for _, row := range block.Children[1:] {
					link := row.Children[0].Children[0]
					codes = append(codes, Code{Name: textOf(link.Children), Meaning: textOf(row.Children[1].Children), Section: link.Section})
				}
			case block.Tag == "p" && strings.HasPrefix(textOf(block.Children), "Alert"):
				for _, part := range block.Children {
					if part.Tag == "code" {
						codes = append(codes, Code{Name: textOf(part.Children), Section: section.Name})
					}
				}
			}
		}
	}
	return codes
}

// FindCode returns the reason or the alert with the given name, in any case. A reason may have the
// prefix "REASON_", as in JSON.
func FindCode(name string) (Code, bool) {
	name = strings.TrimPrefix(strings.ToUpper(name), "REASON_")
	for _, code := range Codes() {
		if strings.EqualFold(code.Name, name) {
			return code, true
		}
	}
	return Code{}, false
}

// Search returns the one section that a name, a URL or a code leads to. An unknown one leads to none,
// so that a script notices it. For words, Search returns the sections that have them all in their title
// or, if there is none, anywhere.
func Search(query string) []Section {
	name := query
	if code, ok := FindCode(query); ok {
		name = code.Section
	} else if match := sectionInURL.FindStringSubmatch(query); match != nil {
		name = match[1]
	}
	if section, ok := Find(name); ok {
		return []Section{section}
	}
	if nameLike.MatchString(query) {
		return nil
	}
	wanted := wordsOf(query)
	var byTitle, byText []Section
	for _, section := range Sections() {
		if hasWords(section.Title, wanted) {
			byTitle = append(byTitle, section)
		} else if hasWords(section.Title+" "+spacedTextOf(section.Content), wanted) {
			byText = append(byText, section)
		}
	}
	if len(byTitle) > 0 {
		return byTitle
	}
	return byText
}

func wordsOf(text string) []string { return word.FindAllString(strings.ToLower(text), -1) }

// hasWords reports whether there are wanted words, and each begins a word of the text: "expire" finds "expires".
func hasWords(text string, wanted []string) bool {
	words := wordsOf(text)
	lacks := func(prefix string) bool {
		return !slices.ContainsFunc(words, func(w string) bool { return strings.HasPrefix(w, prefix) })
	}
	return len(wanted) > 0 && !slices.ContainsFunc(wanted, lacks)
}

// spacedTextOf is textOf with a space after each element, so that the words of neighbouring cells stay apart.
func spacedTextOf(elements []Element) string {
	var text strings.Builder
	for _, element := range elements {
		text.WriteString(element.Text + spacedTextOf(element.Children) + " ")
	}
	return text.String()
}
