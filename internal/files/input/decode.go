package input

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/text/nearest"
	"github.com/slim-cp/slim-cp/internal/text/shorten"
)

// CommaList is a comma-separated string. A file may also write it as a YAML list.
type CommaList string

// UnmarshalYAML implements yaml.Unmarshaler.
func (c *CommaList) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind != yaml.SequenceNode {
		return node.Decode((*string)(c))
	}
	var items []string
	err := node.Decode(&items)
	*c = CommaList(strings.Join(items, ","))
	return err
}

// Format configures how a settings file is decoded into a struct with yaml tags.
type Format struct {
	Syntax Syntax
	// IgnoreUnknown is true if unknown keys are accepted, as in a file that other programs also read.
	// Otherwise they are errors, since a misspelt key could turn TLS off.
	IgnoreUnknown bool
}

// Read reads a file and decodes it. It returns only the first error. The error and the warnings name the file.
func (f Format) Read(ctx context.Context, path string, to any) (warnings []string, err error) {
	content, err := Read(ctx, path, Settings)
	if err != nil {
		return nil, err
	}
	failures, found := f.Decode(ctx, content, to)
	if len(failures) > 0 {
		return nil, fmt.Errorf("%s: %w", path, failures[0])
	}
	for _, warning := range found {
		warnings = append(warnings, path+": "+warning.Error())
	}
	return warnings, nil
}

// Decode decodes YAML into a struct, and replaces references by their current content. An empty file
// leaves the struct unchanged.
func (f Format) Decode(ctx context.Context, content []byte, to any) (failures, warnings []Problem) {
	resolver := Resolver{
		Syntax: f.Syntax, Sources: SystemSources(ctx), Fail: Settings.Collect("", &failures), Warn: Settings.Collect("", &warnings),
		FailToRead: Settings.CollectUnreadable("", &failures),
	}
	root, _ := resolver.Parse(content, Settings)
	if root == nil {
		return failures, nil
	}
	shapeChecker{Format: f, fail: resolver.Fail}.check(root, reflect.TypeOf(to), "")
	if len(failures) > 0 {
		return failures, warnings
	}
	if err := root.Decode(to); err != nil {
		resolver.Fail(0, "", fmt.Sprintf("%.200s", err))
	}
	return failures, warnings
}

// shapeChecker checks a YAML tree against a Go type before the YAML library decodes it. The library's
// own errors name Go types instead of keys, reveal values, and repeat for each pair of duplicate keys.
type shapeChecker struct {
	Format
	fail ReportFunc
}

func (s shapeChecker) check(node *yaml.Node, of reflect.Type, path string) {
	if of.Kind() == reflect.Pointer {
		of = of.Elem()
	}
	if of == reflect.TypeFor[CommaList]() && node.Kind == yaml.SequenceNode {
		of = reflect.TypeFor[[]string]()
	}
	kind, accepted := kindFor(of)
	switch {
	case node.Kind == yaml.ScalarNode:
		if node.Decode(reflect.New(of).Interface()) != nil {
			s.fail(node.Line, path, "accepted is "+accepted)
		}
	case node.Kind != kind && of.Kind() != reflect.Interface:
		s.fail(node.Line, path, "accepted is "+accepted)
	case node.Kind == yaml.SequenceNode:
		for i, item := range node.Content {
			s.check(item, elementOf(of), ItemPath(path, i))
		}
	default:
		s.checkMap(node, of, path)
	}
}

func (s shapeChecker) checkMap(node *yaml.Node, of reflect.Type, path string) {
	known, lines := fieldsOf(of), map[string][]int{}
	for pair := range slices.Chunk(node.Content, 2) {
		key, value := pair[0], pair[1]
		lines[key.Value] = append(lines[key.Value], key.Line)
		// Shorten the path: below a key that accepts any value, full paths would cost time quadratic in
		// the depth.
		below := KeyPath(shorten.Text(path, maxShownKeyBytes, "…"), key.Value)
		switch seen := lines[key.Value]; {
		case len(seen) > 2: // The duplicate was already reported.
		case key.Kind != yaml.ScalarNode:
			s.fail(key.Line, path, "a key that is no word")
		case len(seen) == 2:
			s.fail(key.Line, below, fmt.Sprintf("the key is there twice, first on line %d", seen[0]))
		case key.ShortTag() == "!!merge" && value.Kind == yaml.SequenceNode:
			s.check(value, reflect.SliceOf(of), below)
		case key.ShortTag() == "!!merge":
			s.check(value, of, path)
		case of.Kind() != reflect.Struct:
			s.check(value, elementOf(of), below)
		case known[key.Value] != nil:
			s.check(value, known[key.Value], below)
		case !s.IgnoreUnknown:
			hint := nearest.Hint(key.Value, slices.Values(slices.Sorted(maps.Keys(known))))
			s.fail(key.Line, below, "unknown key"+cmp.Or(hint, ": correct or remove it"))
		}
	}
}

func kindFor(of reflect.Type) (kind yaml.Kind, accepted string) {
	switch of.Kind() {
	case reflect.Struct, reflect.Map:
		return yaml.MappingNode, "a map"
	case reflect.Slice:
		return yaml.SequenceNode, "a list"
	case reflect.Bool:
		return yaml.ScalarNode, "true or false, without quotes"
	default:
		return yaml.ScalarNode, "a single value"
	}
}

func elementOf(of reflect.Type) reflect.Type {
	if of.Kind() == reflect.Interface {
		return of
	}
	return of.Elem()
}

// fieldsOf returns the keys of a struct with their types, and nil for another type.
func fieldsOf(of reflect.Type) map[string]reflect.Type {
	if of.Kind() != reflect.Struct {
		return nil
	}
	known := map[string]reflect.Type{}
	for field := range of.Fields() {
		if name, option, _ := strings.Cut(field.Tag.Get("yaml"), ","); option == "inline" {
			maps.Copy(known, fieldsOf(field.Type))
		} else if name != "" && name != "-" {
			known[name] = field.Type
		}
	}
	return known
}
