package input

import (
	"cmp"
	"fmt"

	"go.yaml.in/yaml/v3"
)

// Expand returns the tree of a YAML file that a program changes or shows, or nil for an empty file. Its
// aliases are written out, and with MergesKeys also its merge keys, so that a change of one setting
// leaves all others as they are. References such as ${env:NAME} stay.
//
// An alias shares its scalars with its anchor. To hide a secret at both, overwrite the scalar in place.
func (r Resolver) Expand(content []byte, kind Kind) (root *yaml.Node, err error) {
	if root, err = ParseYAML(content, kind); root == nil {
		return nil, err
	}
	r.Syntax, r.Warn = Nowhere, func(int, string, string) {}
	r.Fail = func(line int, _, text string) { err = cmp.Or[error](err, Problem{Line: line, Text: text}) }
	root, _ = r.Resolve(root)
	tidy(root)
	return root, cmp.Or(err, checkKeysAreWordsAndUnique(root))
}

// tidy removes the anchors of an expanded tree. It puts a map that a merge has left empty into braces, since
// the library would write that map wrongly after a comment.
func tidy(node *yaml.Node) {
	node.Anchor = ""
	if node.Kind == yaml.MappingNode && len(node.Content) == 0 {
		node.Style = yaml.FlowStyle
	}
	for _, child := range node.Content {
		tidy(child)
	}
}

// checkKeysAreWordsAndUnique returns an error for a key that a change could miss: one that occurs twice in
// its map, or that is an alias, a list or a map.
func checkKeysAreWordsAndUnique(node *yaml.Node) error {
	seen := map[string]bool{}
	for i, child := range node.Content {
		switch isKey := node.Kind == yaml.MappingNode && i%2 == 0; {
		case !isKey:
			if err := checkKeysAreWordsAndUnique(child); err != nil {
				return err
			}
		case child.Kind != yaml.ScalarNode:
			return Problem{Line: child.Line, Text: keyIsNoWord}
		case seen[child.Value]:
			return Problem{Line: child.Line, Text: fmt.Sprintf("the key %.80q stands twice: write its values under one", child.Value)}
		default:
			seen[child.Value] = true
		}
	}
	return nil
}
