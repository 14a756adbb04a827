package clusterfiles

import (
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// patchKey marks a key for deletion, as in the patches of Talos and Kubernetes: {$patch: delete}.
const patchKey = "$patch"

// maxListeners is the number of listeners that a replica accepts for one API. A longer list is refused
// before it is merged, since each item could cost a merge.
const maxListeners = 1000

// merge lays a patch over a tree, and returns the result. It changes base, and shares no node with patch.
//
// Maps are merged key by key, and a list gains the items that it lacks. Any other value is replaced, and so
// is a map whose type changes, because each type has its own keys. An empty value changes nothing: it is
// what remains of a section whose keys were commented out.
func merge(base, patch *yaml.Node) *yaml.Node {
	switch {
	case patch.Kind == yaml.MappingNode:
		if base == nil || base.Kind != yaml.MappingNode || changesType(base, patch) {
			base = &yaml.Node{Kind: yaml.MappingNode, Style: patch.Style}
		}
		base.Content = mergeKeys(base.Content, patch.Content)
		return base
	case patch.Kind == yaml.SequenceNode:
		if base == nil || base.Kind != yaml.SequenceNode {
			base = &yaml.Node{Kind: yaml.SequenceNode, Style: patch.Style}
		}
		generated := map[string]bool{}
		for _, item := range base.Content {
			generated[item.Value] = true
		}
		for _, item := range patch.Content {
			if item.Kind != yaml.ScalarNode || !generated[item.Value] {
				base.Content = append(base.Content, merge(nil, item))
			}
		}
		return base
	case base != nil && isEmpty(patch):
		return base
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Style: patch.Style, Tag: patch.Tag, Value: patch.Value}
}

// mergeKeys merges two YAML maps, each given as alternating keys and values. It takes linear time,
// since a file may have very many keys.
func mergeKeys(base, patch []*yaml.Node) []*yaml.Node {
	left := map[string]*yaml.Node{}
	for pair := range slices.Chunk(patch, 2) {
		left[pair[0].Value] = pair[1]
	}
	merged := base[:0]
	for pair := range slices.Chunk(base, 2) {
		key, present := pair[0], pair[1]
		value := left[key.Value]
		delete(left, key.Value)
		switch {
		case value == nil:
			merged = append(merged, key, present)
		case isDeletion(value):
		case isListenerSection(key.Value) && value.Kind == yaml.SequenceNode:
			merged = append(merged, key, mergeListeners(present, value))
		default:
			merged = append(merged, key, merge(present, value))
		}
	}
	for pair := range slices.Chunk(patch, 2) {
		if value := left[pair[0].Value]; value != nil && !isDeletion(value) {
			merged = append(merged, merge(nil, pair[0]), merge(nil, value))
		}
	}
	return merged
}

func changesType(base, patch *yaml.Node) bool {
	return lookUp(patch, "type") != nil && lookUp(base, "type") != nil && textAt(patch, "type") != textAt(base, "type")
}

func isDeletion(value *yaml.Node) bool { return textAt(value, patchKey) == "delete" }

func isListenerSection(key string) bool { return key == "northbound" || key == "southbound" }

// mergeListeners merges a list of listeners with the generated listener. An item with the same
// endpoint, or without an endpoint, changes the generated listener. Other items are appended.
func mergeListeners(generated, patch *yaml.Node) *yaml.Node {
	list := &yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{generated}}
	for _, item := range patch.Content {
		if changesListener(generated, item) {
			list.Content[0] = merge(list.Content[0], item)
		} else {
			list.Content = append(list.Content, merge(nil, item))
		}
	}
	return list
}

func changesListener(generated, item *yaml.Node) bool {
	endpoint := textAt(item, "endpoint")
	return endpoint == "" || endpoint == textAt(generated, "endpoint")
}

// nestUnderPath wraps a value in nested YAML maps, one for each key of path. As a patch for merge, the
// result sets the value at that path.
func nestUnderPath(value *yaml.Node, path ...string) *yaml.Node {
	for _, key := range slices.Backward(path) {
		value = &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{{Kind: yaml.ScalarNode, Value: key}, value}}
	}
	return value
}

func isEmpty(node *yaml.Node) bool {
	return node == nil || node.Kind == yaml.ScalarNode && node.ShortTag() == "!!null"
}

// valueIndex returns the index of a key's value in node.Content, or -1 if node is not a map with that key.
func valueIndex(node *yaml.Node, key string) int {
	if node == nil || node.Kind != yaml.MappingNode {
		return -1
	}
	for i := 0; i+1 < len(node.Content); i += 2 {
		if node.Content[i].Value == key {
			return i + 1
		}
	}
	return -1
}

// lookUp returns the value at a path, nil if it is missing or empty.
func lookUp(node *yaml.Node, path ...string) *yaml.Node {
	for _, key := range path {
		at := valueIndex(node, key)
		if at < 0 || isEmpty(node.Content[at]) {
			return nil
		}
		node = node.Content[at]
	}
	return node
}

func textAt(node *yaml.Node, path ...string) string {
	if found := lookUp(node, path...); found != nil {
		return found.Value
	}
	return ""
}

// listItems returns the items of a YAML list. Any other value counts as a list of one item.
func listItems(node *yaml.Node) []*yaml.Node {
	switch {
	case node == nil:
		return nil
	case node.Kind == yaml.SequenceNode:
		return node.Content
	}
	return []*yaml.Node{node}
}

// flatten returns the values of a YAML tree by their dotted paths, such as cluster.join. The first map
// in a list has the list's own path, without an index, so that a single listener and a list of one
// listener give the same result.
func flatten(node *yaml.Node) map[string][]string {
	values := map[string][]string{}
	var walk func(node *yaml.Node, path string)
	walk = func(node *yaml.Node, path string) {
		switch {
		case isEmpty(node):
		case node.Kind == yaml.MappingNode:
			for i := 0; i+1 < len(node.Content); i += 2 {
				walk(node.Content[i+1], input.KeyPath(path, node.Content[i].Value))
			}
		case node.Kind == yaml.SequenceNode:
			for i, item := range node.Content {
				if i > 0 && item.Kind != yaml.ScalarNode {
					walk(item, input.ItemPath(path, i))
				} else {
					walk(item, path)
				}
			}
		default:
			values[path] = append(values[path], node.Value)
		}
	}
	walk(node, "")
	return values
}
