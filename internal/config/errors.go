package config

import (
	"strings"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// Errors lists the errors and warnings of a rejected file, sorted by line. At least one entry is an error.
type Errors []input.Problem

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
			list = append(list, p.Error())
		}
	}
	return list
}
