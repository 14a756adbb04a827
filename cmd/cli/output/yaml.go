package output

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

	"go.yaml.in/yaml/v3"
)

// otherType matches the text that a reader of YAML 1.1 or 1.2 takes for another type, or refuses, unless it is quoted.
// The library quotes only what it would misread itself. The pattern is wider than the specifications, as some readers are:
// Ruby's ignores the case of keywords, and has symbols and commas in numbers.
var otherType = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?i:` + strings.Join([]string{
		`|~|null|true|false|y|yes|n|no|on|off|=|<<|:.+`,
		`[-+]?(0b[01_,]*|0o[0-7_,]*|0x[\da-f_,]*)`,
		`[-+]?([\d_,.]+(e[-+]?[\d_]+)?|\.inf|\.nan)`,
		`[-+]?\d[\d_,]*(:\d\d?)+(\.[\d_]*)?`,            // base 60
		`-?\d{4}-\d\d?-\d\d?((t|\s+)\d\d?:\d\d?:\d.*)?`, // a date or a time
	}, "|") + `)$`)
})

// yamlNode returns the tree of a document, with sorted keys. Readers of YAML 1.1 and 1.2 get the same values from it.
func yamlNode(document any) (*yaml.Node, error) {
	switch document := document.(type) {
	case string:
		return textNode(document), nil
	case bool, int, int32, int64, uint32, uint64: // The library would need far longer for the same.
		return &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(document)}, nil
	}
	var content []reflect.Value
	switch value := reflect.ValueOf(document); value.Kind() {
	case reflect.Slice:
		for _, item := range value.Seq2() {
			content = append(content, item)
		}
		return collectionNode(yaml.SequenceNode, content)
	case reflect.Map:
		keys := value.MapKeys()
		slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
		for _, key := range keys {
			content = append(content, key, value.MapIndex(key))
		}
		return collectionNode(yaml.MappingNode, content)
	default:
		var node yaml.Node
		err := node.Encode(document)
		restyle(&node)
		return &node, err
	}
}

// collectionNode returns a list of values, or a map of keys and values that alternate.
func collectionNode(kind yaml.Kind, content []reflect.Value) (*yaml.Node, error) {
	node := &yaml.Node{Kind: kind}
	for _, value := range content {
		child, err := yamlNode(value.Interface())
		if err != nil {
			return nil, err
		}
		node.Content = append(node.Content, child)
	}
	return node, nil
}

// textNode returns the node of a text. Several lines become a block, unless they begin with white space, which the library
// indents wrongly, or have a character that only YAML 1.1 takes for the end of a line.
func textNode(text string) *yaml.Node {
	node := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: strings.ToValidUTF8(text, "\uFFFD")}
	isBadBlock := strings.Contains(text, "\n") && strings.IndexFunc(text, unicode.IsSpace) == 0
	if isBadBlock || strings.ContainsAny(text, "\u0085\u2028\u2029") || otherType().MatchString(text) {
		node.Style = yaml.DoubleQuotedStyle
	}
	return node
}

// restyle corrects the scalars of a tree that the library has made.
func restyle(node *yaml.Node) {
	switch {
	case node.Tag == "!!str", node.Tag == "!!merge":
		*node = *textNode(node.Value)
	case node.Tag == "!!float" && !strings.Contains(node.Value, "."): // YAML 1.1 takes 1e+06 for text.
		node.Value = strings.Replace(node.Value, "e", ".0e", 1)
	}
	for _, child := range node.Content {
		restyle(child)
	}
}
