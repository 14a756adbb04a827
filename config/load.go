package config

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/input"
)

// Load reads a configuration file. The error wraps that of the file system, or
// is Errors.
func Load(path string) (*Config, error) { return LoadContext(context.Background(), path) }

// LoadContext is Load that waits for a pipe only until the context ends.
func LoadContext(ctx context.Context, path string) (*Config, error) {
	data, err := input.Read(ctx, path, input.Configuration)
	if err != nil {
		return nil, fmt.Errorf("failed to read config file: %w", err)
	}
	return newFileDecoder(path).parse(data, input.SystemSources(ctx))
}

// LoadNotBlank is LoadContext that refuses a file without any key that it knows. Such a file stands
// for all defaults, but it is more likely what a failed program has left, or another kind of document.
func LoadNotBlank(ctx context.Context, path string) (*Config, error) {
	data, err := input.Read(ctx, path, input.Configuration)
	if err != nil {
		return nil, fmt.Errorf("failed to read config file: %w", err)
	}
	d := newDecoder(path)
	config, err := d.parse(data, input.SystemSources(ctx))
	if err == nil && !d.hasSection {
		return nil, fmt.Errorf(`%s is no fleet configuration: it has no section such as topology or names. "topology show" without -o prints one; {} stands for all defaults`, path)
	}
	return config, err
}

// Parse reads a configuration from the content of a file. The name is that of
// the file, for messages. It reads the environment and the files that
// references name. The error is Errors.
func Parse(name string, data []byte) (*Config, error) {
	return parse(name, data, input.SystemSources(context.Background()))
}

// Check returns all errors and warnings of a file, in the order of its lines. What
// this version does not serve is an error.
func Check(path string) []Problem {
	_, problems := Inspect(context.Background(), path)
	return problems
}

// Inspect is Check that also returns the configuration, nil if the file cannot be loaded.
// It waits for a pipe only until the context ends.
func Inspect(ctx context.Context, path string) (*Config, []Problem) {
	data, err := input.Read(ctx, path, input.Configuration)
	if err != nil {
		return nil, []Problem{{File: path, Text: err.Error()}}
	}
	d := newFileDecoder(path)
	config, _ := d.parse(data, input.SystemSources(ctx)) // The decoder has all problems.
	d.problems = append(d.problems, d.unserved...)
	return config, d.refusal()
}

func parse(name string, data []byte, sources map[string]input.Source) (*Config, error) {
	return newDecoder(name).parse(data, sources)
}

func newDecoder(file string) *decoder {
	return &decoder{file: file, endpoints: make(map[string]Problem)}
}

// newFileDecoder also warns of an empty file, which is what a failed copy or template leaves.
func newFileDecoder(path string) *decoder {
	d := newDecoder(path)
	d.warnsIfEmpty = true
	return d
}

// emptyFile is the warning about a file without a value.
const emptyFile = "the file is empty, so a replica that starts with it is open: it listens in plaintext on all addresses, " +
	"and admits every operator and node. Write {} if you want all defaults"

// isEmpty reports whether a document is null, or has only keys without a value. Nobody writes {} by accident.
func (v value) isEmpty() bool {
	if v.node.Kind != yaml.MappingNode {
		return v.isNull()
	}
	for pair := range slices.Chunk(v.node.Content, 2) {
		if !(value{node: pair[1]}).isNull() {
			return false
		}
	}
	return len(v.node.Content) > 0
}

func (d *decoder) parse(data []byte, sources map[string]input.Source) (*Config, error) {
	config := Default()
	root := d.readTree(data, sources)
	if len(d.problems) > 0 {
		return nil, d.refusal()
	}
	if !(value{d, root, ""}).isNull() {
		value{d, root, ""}.config(config)
	}
	d.judgeMisplaced(config)
	if d.refused {
		d.problems = append(d.problems, d.oldLogging...)
	} else {
		d.warnings = append(d.warnings, d.oldLogging...)
	}
	if len(d.problems) > 0 {
		return nil, d.refusal()
	}
	if d.warnsIfEmpty && (value{d, root, ""}).isEmpty() {
		d.warnings = append(d.warnings, Problem{File: d.file, Line: 1, Text: emptyFile})
	}
	config.Warnings = inOrderOfLines(d.warnings).Lines()
	config.unserved = inOrderOfLines(d.unserved)
	return config, nil
}

// refusal is everything there is to say about a file that is refused: a warning may
// name its reason, and who mends the errors wants to see it at once.
func (d *decoder) refusal() Errors {
	all := slices.Clone(d.problems)
	for _, warning := range d.warnings {
		warning.Warning = true
		all = append(all, warning)
	}
	return inOrderOfLines(all)
}

func inOrderOfLines(problems []Problem) Errors {
	slices.SortStableFunc(problems, func(a, b Problem) int { return a.Line - b.Line })
	return problems
}

// readTree returns the file's tree with aliases and references replaced. An
// empty file is null.
func (d *decoder) readTree(data []byte, sources map[string]input.Source) *yaml.Node {
	into := func(list *[]Problem) input.Report {
		return func(line int, key, text string) {
			if len(*list) < maxProblems {
				*list = append(*list, Problem{File: d.file, Line: line, Key: key, Text: text})
			}
		}
	}
	root, err := input.YAML(data, input.Configuration)
	if wrong, ok := errors.AsType[*input.LineError](err); ok {
		into(&d.problems)(wrong.Line, "", wrong.Text)
	}
	if root == nil {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null"}
	}
	resolver := input.Resolver{Sources: sources, Verbatim: isGroupSecret, Fail: into(&d.problems), Warn: into(&d.warnings)}
	root, d.spelled = resolver.Resolve(root)
	return root
}
