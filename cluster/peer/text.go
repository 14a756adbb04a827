package peer

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxNameBytes bounds each id, address and version in a hello and in its answer:
	// they stand in errors, logs and the status. A host name has at most 253 bytes.
	maxNameBytes = 512
	// maxReasonBytes bounds a reason that another replica gives.
	maxReasonBytes = 2 << 10
	// maxLinesBytes bounds an answer of several lines.
	maxLinesBytes = 8 << 10
)

// Shorten returns a text of another replica as it may stand in errors, logs and files,
// and on a terminal: it is bounded, has one line, and changes nothing that is shown
// beside it.
func Shorten(text string) string { return shorten(text, maxReasonBytes, false) }

// ShortenLines is Shorten for a text that may have several lines.
func ShortenLines(text string) string { return shorten(text, maxLinesBytes, true) }

func shorten(text string, limit int, lines bool) string {
	cut := text[:min(len(text), limit)]
	shown := strings.Map(func(r rune) rune {
		switch {
		case unicode.IsPrint(r), lines && r == '\n':
			return r
		case unicode.IsSpace(r):
			return ' '
		}
		return unicode.ReplacementChar
	}, strings.ToValidUTF8(cut, "\uFFFD"))
	if len(cut) == len(text) {
		return shown
	}
	return fmt.Sprintf("%s... (%d bytes)", shown, len(text))
}

// CheckNames returns an error if an id, an address or a version of another replica is
// too long, or has characters that cannot be shown.
func CheckNames(names ...string) error {
	for _, name := range names {
		if len(name) > maxNameBytes {
			return fmt.Errorf("an id, an address or a version has %d bytes, at most %d are accepted", len(name), maxNameBytes)
		}
		if Shorten(name) != name {
			return fmt.Errorf("an id, an address or a version has characters that cannot be shown: %+q", name)
		}
	}
	return nil
}

// checkAnswer also shortens the reason.
func checkAnswer(answer *slimcppb.HelloAnswer) error {
	answer.Reason = Shorten(answer.GetReason())
	return CheckNames(answer.GetClusterId(), answer.GetReplicaId(), answer.GetBootId(), answer.GetVersion())
}
