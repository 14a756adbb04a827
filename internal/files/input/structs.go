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
)

// CommaList is a comma-separated string. A file may also write it as a YAML list.
type CommaList string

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
	document := Document{Kind: Settings}
	root := document.Parse(content, Resolver{Syntax: f.Syntax, Sources: SystemSources(ctx), MergesKeys: true})
	f.decode(root, reflect.ValueOf(to).Elem())
	return document.Problems[:min(len(document.Problems), Settings.maxProblems)], document.Warnings
}

// decode decodes a value into a Go variable. Null leaves the variable unchanged.
func (f Format) decode(v Value, to reflect.Value) {
	switch kind := to.Kind(); {
	case v.IsNull():
	case kind == reflect.Pointer:
		to.Set(f.decodeNew(v, to.Type().Elem()).Addr())
	case kind == reflect.Struct:
		f.decodeStruct(v, to)
	case kind == reflect.Map:
		to.Set(reflect.MakeMap(to.Type()))
		for _, entry := range entriesOf(v) {
			to.SetMapIndex(reflect.ValueOf(entry.Key), f.decodeNew(entry.Value, to.Type().Elem()))
		}
	case kind == reflect.Slice:
		to.Set(reflect.MakeSlice(to.Type(), 0, 0))
		v.EachItem("a list", func(item Value) {
			if of := to.Type().Elem(); !item.IsNull() || of.Kind() == reflect.Interface { // An item may be commented out behind its dash.
				to.Set(reflect.Append(to, f.decodeNew(item, of)))
			}
		})
	case kind == reflect.Interface && v.Node.Kind == yaml.MappingNode:
		to.Set(f.decodeNew(v, reflect.TypeFor[map[string]any]()))
	case kind == reflect.Interface && v.Node.Kind == yaml.SequenceNode:
		to.Set(f.decodeNew(v, reflect.TypeFor[[]any]()))
	case to.Type() == reflect.TypeFor[CommaList]() && v.Node.Kind == yaml.SequenceNode:
		to.SetString(strings.Join(f.decodeNew(v, reflect.TypeFor[[]string]()).Interface().([]string), ","))
	case v.Node.Kind == yaml.ScalarNode && v.Node.Decode(to.Addr().Interface()) == nil:
	case kind == reflect.Bool && v.HasReference():
		v.Reject("true or false, written in the file: a reference gives only text", false)
	case kind == reflect.Bool:
		v.Reject("true or false, without quotes", false)
	default:
		v.Reject("a single value", false)
	}
}

func (f Format) decodeNew(v Value, of reflect.Type) reflect.Value {
	decoded := reflect.New(of).Elem()
	f.decode(v, decoded)
	return decoded
}

func (f Format) decodeStruct(v Value, to reflect.Value) {
	known := fieldsOf(to)
	for _, entry := range entriesOf(v) {
		if field, ok := known[entry.Key]; ok {
			f.decode(entry.Value, field)
		} else if !f.IgnoreUnknown && len(v.document.Problems) < Settings.maxProblems {
			hint := nearest.Hint(entry.Key, slices.Values(slices.Sorted(maps.Keys(known))))
			entry.Value.Fail("unknown key" + cmp.Or(hint, ": correct or remove it"))
		}
	}
}

// entriesOf returns the entries of a map, and adds its problems to the document.
func entriesOf(v Value) []Entry {
	entries, problems := v.Entries()
	v.document.Problems = append(v.document.Problems, problems...)
	return entries
}

// fieldsOf returns the fields of a struct by their keys.
func fieldsOf(of reflect.Value) map[string]reflect.Value {
	known := map[string]reflect.Value{}
	for field, value := range of.Fields() {
		if name, option, _ := strings.Cut(field.Tag.Get("yaml"), ","); option == "inline" {
			maps.Copy(known, fieldsOf(value))
		} else if name != "" && name != "-" {
			known[name] = value
		}
	}
	return known
}
