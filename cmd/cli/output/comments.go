package output

import (
	"bytes"
	"slices"

	"go.yaml.in/yaml/v3"
)

// EncodeWithComments writes a document as YAML, with the comments that its keys have in the tree of an
// earlier file. That tree may be nil.
func EncodeWithComments(output *bytes.Buffer, document any, earlier *yaml.Node) error {
	node, err := yamlNode(document)
	if err != nil {
		return err
	}
	if earlier != nil {
		copyComments(node, earlier)
	}
	encoder := yaml.NewEncoder(output)
	encoder.SetIndent(2)
	return encoder.Encode(node)
}

func copyComments(to, from *yaml.Node) {
	to.HeadComment, to.LineComment, to.FootComment = from.HeadComment, from.LineComment, from.FootComment
	if to.Kind != yaml.MappingNode || from.Kind != yaml.MappingNode {
		return
	}
	if from.LineComment != "" {
		to.Style = from.Style // Only a map in braces has a line for its comment.
	}
	earlier := map[string][]*yaml.Node{}
	for pair := range slices.Chunk(from.Content, 2) {
		earlier[pair[0].Value] = pair
	}
	for pair := range slices.Chunk(to.Content, 2) {
		for i, node := range earlier[pair[0].Value] {
			copyComments(pair[i], node)
		}
	}
}
