// Package segmenttemplate renders a template into the segments of a topology. The language is a subset
// of what Jinja and MiniJinja have in common: text with {{ values }}, {% for %} and {% if %}. The only
// variable is groups, the list of all groups.
//
// Templates come from a configuration file and are rendered whenever a group comes or goes, so this is
// a small evaluator and not a complete engine. Every expression has a type: a name, filter, test or
// type that cannot work is an error when the template is parsed, never an empty result later. Rendering
// can fail only on its limits: every step and byte is counted, and the caller can stop a rendering.
// Nothing in a template can read a file, draw a random number, call a function or go on forever.
//
// The existing engines for Go do not check expressions: gonja renders a mistake in a
// condition as nothing, which here would remove the topology.
package segmenttemplate
