package config

import (
	"fmt"
	"strings"
)

// Problem is an error or a warning about a configuration file, with its position.
type Problem struct {
	File string
	Line int    // 1-based; 0 if the problem belongs to no line
	Key  string // path of the key, for example southbound[1].tls.source; may be empty
	Text string
	// Warning is true if the problem does not make the file invalid.
	Warning bool
	// IsUnknownKey is true for a problem that no other value of the key would cure.
	IsUnknownKey bool
}

// String returns the problem on one line.
func (p Problem) String() string {
	var b strings.Builder
	b.WriteString(p.File)
	if p.Line > 0 {
		fmt.Fprintf(&b, ":%d", p.Line)
	}
	if p.Key != "" {
		b.WriteString(": " + p.Key)
	}
	b.WriteString(": " + p.Text)
	return b.String()
}

// Errors lists the errors and warnings of a rejected file, sorted by line. At least one entry is an error.
type Errors []Problem

// Error returns the errors, one per line, without the warnings.
func (e Errors) Error() string { return strings.Join(e.Lines(), "\n") }

// Lines returns one line for each error, without the warnings.
func (e Errors) Lines() []string { return e.lines(false) }

// Warnings returns one line for each warning.
func (e Errors) Warnings() []string { return e.lines(true) }

func (e Errors) lines(warnings bool) []string {
	var list []string
	for _, p := range e {
		if p.Warning == warnings {
			list = append(list, p.String())
		}
	}
	return list
}
