package cli

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// redacted is shown in place of a secret.
const redacted = "(redacted)"

// redact replaces the secrets in the tree of slimctl's file. It overwrites their scalars in place, which hides
// them at their anchors too. It also removes the comments, which may hold old secrets.
func redact(document *yaml.Node) {
	removeComments(document)
	for _, secret := range findSecrets(document, "") {
		redactValue(secret)
	}
}

func removeComments(node *yaml.Node) {
	node.HeadComment, node.LineComment, node.FootComment = "", "", ""
	for _, child := range node.Content {
		removeComments(child)
	}
}

// findSecrets returns the secret values in a tree. parent is the mapping key whose value is node.
func findSecrets(node *yaml.Node, parent string) (secrets []*yaml.Node) {
	if node.Kind != yaml.MappingNode {
		for _, item := range node.Content {
			secrets = append(secrets, findSecrets(item, parent)...)
		}
		return secrets
	}
	typeAt := lookUpKey(node, "type")
	isPEM := typeAt >= 0 && node.Content[typeAt].Value == "pem"
	for pair := range slices.Chunk(node.Content, 2) {
		switch key, value := pair[0].Value, pair[1]; {
		case key == "password", key == "client_secret", key == "refresh_token", key == "headers",
			key == "url" && strings.Contains(value.Value, "@"), // The URL of a proxy may contain a password.
			key == "key" && isPEM, key == "data" && parent == "key":
			secrets = append(secrets, value)
		default:
			secrets = append(secrets, findSecrets(value, key)...)
		}
	}
	return secrets
}

// redactValue replaces a secret, or each value of a map or a list of secrets. An empty or null value stays, to
// show that it is not set.
func redactValue(value *yaml.Node) {
	for i, child := range value.Content {
		if value.Kind != yaml.MappingNode || i%2 == 1 {
			redactValue(child)
		}
	}
	if value.Kind == yaml.ScalarNode && value.ShortTag() != "!!null" && value.Value != "" {
		*value = yaml.Node{Kind: yaml.ScalarNode, Value: redacted}
	}
}
