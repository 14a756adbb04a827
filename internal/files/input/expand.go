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
	removeAnchors(root)
	return root, cmp.Or(err, checkDuplicateKeys(root))
}

func removeAnchors(node *yaml.Node) {
	node.Anchor = ""
	for _, child := range node.Content {
		removeAnchors(child)
	}
}

// checkDuplicateKeys returns an error for a key that occurs twice in a map. A change would reach only one of the two.
func checkDuplicateKeys(node *yaml.Node) error {
	seen := map[string]bool{}
	for i, child := range node.Content {
		if node.Kind == yaml.MappingNode && i%2 == 0 {
			if seen[child.Value] {
				return Problem{Line: child.Line, Text: fmt.Sprintf("the key %.80q stands twice: write its values under one", child.Value)}
			}
			seen[child.Value] = true
		}
		if err := checkDuplicateKeys(child); err != nil {
			return err
		}
	}
	return nil
}
