package snapshotname

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// Prefix begins a file's name, and says why the file was saved.
type Prefix string

const (
	// Scheduled begins the name of a scheduled snapshot.
	Scheduled Prefix = "slim-cp-"
	// Replaced begins the name of a state that a restore has replaced.
	Replaced Prefix = "before-restore-"
)

const (
	timeLayout = "20060102T150405Z"
	suffix     = ".snapshot"
	// extraSuffix ends the name of a file that was saved for operators' changes, between two intervals.
	extraSuffix = "-change" + suffix
)

// afterPrefix matches the rest of a name, and captures the time, the generation and the index.
var afterPrefix = regexp.MustCompile(`^([0-9]{8}T[0-9]{6}Z)-([0-9]{6,20})-([0-9]{12,20})(?:-change)?\.snapshot$`)

// Format returns the name of a file. The numbers are padded to a fixed width, so that names with the
// same time sort by generation and index.
func (p Prefix) Format(savedAt time.Time, generation, index uint64) string {
	return fmt.Sprintf("%s%s-%06d-%012d%s", p, savedAt.UTC().Format(timeLayout), generation, index, suffix)
}

// AsExtra turns a name that Format gives into that of an extra file, which operators' changes have caused.
func AsExtra(name string) string { return strings.TrimSuffix(name, suffix) + extraSuffix }

// IsExtra reports whether a name is one that AsExtra gives.
func IsExtra(name string) bool { return strings.HasSuffix(name, extraSuffix) }

// Matches reports whether a name has the form that Format or AsExtra gives.
func (p Prefix) Matches(name string) bool { return p.split(name) != fields{} }

// Time returns the time in a name. It returns the zero time if the name does not match, or if its digits
// are no valid time.
func (p Prefix) Time(name string) time.Time {
	savedAt, _ := time.Parse(timeLayout, p.split(name).time)
	return savedAt
}

// Compare orders two names by generation and index, and only then by time, since the clock may have
// been wrong.
func (p Prefix) Compare(a, b string) int {
	left, right := p.split(a), p.split(b)
	return cmp.Or(compareNumbers(left.generation, right.generation), compareNumbers(left.index, right.index), strings.Compare(a, b))
}

// fields are the parts of a name. All are empty if the name does not match.
type fields struct{ time, generation, index string }

func (p Prefix) split(name string) fields {
	rest, hasPrefix := strings.CutPrefix(name, string(p))
	parts := afterPrefix.FindStringSubmatch(rest)
	if !hasPrefix || parts == nil {
		return fields{}
	}
	return fields{time: parts[1], generation: parts[2], index: parts[3]}
}

// compareNumbers compares two decimal numbers as Format writes them: padded to the same width, or longer
// without a leading zero.
func compareNumbers(a, b string) int {
	return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b))
}
