package output

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// EncodeWithComments writes a document as YAML, with the comments that its keys have in the tree of an
// earlier file. That tree may be nil, and is used up.
func EncodeWithComments(output *bytes.Buffer, document any, earlier *yaml.Node) error {
	node, err := yamlNode(document)
	if err != nil {
		return err
	}
	if earlier != nil && len(earlier.Content) > 0 {
		first := earlier.Content[0] // The comment above the first key is the file's, and outlasts that key.
		node.HeadComment, node.FootComment = strings.TrimSpace(earlier.HeadComment+"\n"+first.HeadComment), earlier.FootComment
		first.HeadComment = ""
		copyComments(node, earlier)
	}
	encoder := yaml.NewEncoder(output)
	encoder.SetIndent(2)
	return encoder.Encode(node)
}

// copyComments gives the entries of a map, at any depth, the comments of the same entries in another map.
func copyComments(to, from *yaml.Node) {
	if to.Kind != yaml.MappingNode || from.Kind != yaml.MappingNode {
		return
	}
	earlier := map[string][]*yaml.Node{}
	for pair := range slices.Chunk(from.Content, 2) {
		earlier[pair[0].Value] = pair
	}
	for pair := range slices.Chunk(to.Content, 2) {
		key, value := pair[0], pair[1]
		old, ok := earlier[key.Value]
		if !ok {
			continue
		}
		key.HeadComment, key.FootComment = old[0].HeadComment, old[0].FootComment
		lastOnLine := value
		if len(value.Content) > 0 { // The value begins on the next line.
			lastOnLine = key
		}
		lastOnLine.LineComment = cmp.Or(old[0].LineComment, old[1].LineComment)
		copyComments(value, old[1])
	}
}
