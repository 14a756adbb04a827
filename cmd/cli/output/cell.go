package output

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/google/uuid"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Absent is the table cell for a missing value.
const Absent = "-"

// EmptyCell is the text of a cell that is known to be empty, in columns where "-" means unknown.
const EmptyCell = "nothing"

// UnknownCell is the cell of a number that has not been measured. It sorts before all other values.
const UnknownCell = "unknown"

// OptionalText returns the value of an optional field, or the placeholder "-" if it is nil. An empty
// value stays empty.
func OptionalText(value *string) string {
	if value == nil {
		return Absent
	}
	return *value
}

// OrAbsent replaces an empty cell by the placeholder "-".
func OrAbsent(value string) string { return cmp.Or(value, Absent) }

// OptionalCell returns the cell of a value that may be empty: the placeholder "-" in slim-cp's style, and an
// empty cell in upstream's.
func (p *Printer) OptionalCell(value string) string {
	if p.style == UpstreamStyle {
		return value
	}
	return OrAbsent(value)
}

// WordsCell returns a cell with the first few words and the count of the remaining ones, or with all words
// if all is true. none is the cell for no words.
func WordsCell(words []string, none string, all bool) string {
	const comma = ", "
	for i, used := 0, 0; i < len(words) && !all; i++ {
		if used += runeCount(words[i] + comma); i > 0 && used > listWidth {
			return fmt.Sprintf("%s and %d more", strings.Join(words[:i], comma), len(words)-i)
		}
	}
	return cmp.Or(strings.Join(words, comma), none)
}

// SecondsText formats a Unix time in seconds as RFC 3339, and 0 as absent.
func SecondsText(seconds int64) string {
	if seconds == 0 {
		return Absent
	}
	return time.Unix(seconds, 0).UTC().Format(time.RFC3339)
}

// NanosText is SecondsText for a Unix time in nanoseconds.
func NanosText(nanos int64) string { return SecondsText(nanos / int64(time.Second)) }

// CountText returns a heading like "3 node(s)".
func CountText(n int, noun string) string { return fmt.Sprintf("%d %s(s)", n, noun) }

// FormatNonZero formats n with the format string part, or returns "" if n is 0.
func FormatNonZero[Number int | uint64](part string, n Number) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(part, n)
}

// NameText writes a name as c0/c1/c2/ID. ID is a UUID, or NULL_COMPONENT for a
// name that means no particular instance. A name that is missing altogether
// becomes the placeholder.
func NameText(name *dataplanepb.Name, placeholder string) string {
	if name == nil {
		return placeholder
	}
	words := name.GetStrName()
	return words.GetStrComponent_0() + "/" + words.GetStrComponent_1() + "/" + words.GetStrComponent_2() +
		"/" + instanceText(name.GetName().GetNameId())
}

func instanceText(id *dataplanepb.NameId) string {
	if id == nil || id.GetId_0() == math.MaxUint64 && id.GetId_1() == math.MaxUint64 {
		return "NULL_COMPONENT"
	}
	var bytes uuid.UUID
	binary.BigEndian.PutUint64(bytes[:8], id.GetId_0())
	binary.BigEndian.PutUint64(bytes[8:], id.GetId_1())
	return bytes.String()
}
