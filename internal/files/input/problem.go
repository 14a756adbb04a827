package input

import (
	"fmt"
	"slices"
	"strings"
)

// Problem is an error or a warning about the content of a file, with its position.
type Problem struct {
	File string // empty if the caller names the file
	Line int    // 1-based; 0 if the problem belongs to no line
	Key  string // path of the key, for example southbound[1].tls.source; may be empty
	Text string
	// Warning is true if the problem does not make the file invalid. It is needed only in a list that has
	// both errors and warnings.
	Warning bool
	// IsUnknownKey is true for a problem of a replica's file that no other value of the key would cure.
	IsUnknownKey bool
	// IsUnreadable is true if a file or variable that the file names cannot be used. That may pass
	// without any change of the file.
	IsUnreadable bool
}

// Error returns the problem on one line: "FILE:LINE: KEY: TEXT", or "line LINE: KEY: TEXT" if it has no file.
func (p Problem) Error() string {
	var parts []string
	switch {
	case p.File != "" && p.Line > 0:
		parts = append(parts, fmt.Sprintf("%s:%d", p.File, p.Line))
	case p.File != "":
		parts = append(parts, p.File)
	case p.Line > 0:
		parts = append(parts, fmt.Sprintf("line %d", p.Line))
	}
	if p.Key != "" {
		parts = append(parts, p.Key)
	}
	return strings.Join(append(parts, p.Text), ": ")
}

// ReportFunc receives an error or a warning about a key.
type ReportFunc func(line int, key, text string)

// MaxProblems returns how many errors are reported for a YAML file of this kind, and separately how many warnings.
func (k Kind) MaxProblems() int { return k.maxProblems }

// Collect returns a ReportFunc that appends the problems of a file to a list, until that has MaxProblems.
func (k Kind) Collect(file string, list *[]Problem) ReportFunc { return k.collect(file, list, false) }

// CollectUnreadable is Collect for the problems that have IsUnreadable set.
func (k Kind) CollectUnreadable(file string, list *[]Problem) ReportFunc {
	return k.collect(file, list, true)
}

// IsInvalid reports whether a file's problems last until the file is changed. They may not if anything
// is unreadable, since a missing value can cause further problems.
func IsInvalid(problems []Problem) bool {
	return len(problems) > 0 && !slices.ContainsFunc(problems, func(p Problem) bool { return p.IsUnreadable })
}

func (k Kind) collect(file string, list *[]Problem, isUnreadable bool) ReportFunc {
	return func(line int, key, text string) {
		if len(*list) < k.maxProblems {
			*list = append(*list, Problem{File: file, Line: line, Key: key, Text: text, IsUnreadable: isUnreadable})
		}
	}
}
