package peer

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxNameBytes limits each id, address and version in a hello and in its answer, since they appear
	// in errors, logs and the status. A host name has at most 253 bytes.
	maxNameBytes = 512
	// maxReasonBytes limits a one-line text from another replica, such as the reason for a refusal.
	maxReasonBytes = 2 << 10
	// maxLinesBytes limits a text of several lines from another replica.
	maxLinesBytes = 8 << 10
)

// Shorten sanitises a text from another replica for errors, logs, files and terminals. It truncates the
// text, makes it one line, and replaces characters that are not printable.
func Shorten(text string) string { return shorten(text, maxReasonBytes, false) }

// ShortenLines is like Shorten, but keeps line breaks and allows a longer text.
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

// sanitiseHelloAnswer validates the ids and the version in the answer to a hello, and shortens its reason.
func sanitiseHelloAnswer(answer *slimcppb.HelloAnswer) error {
	answer.Reason = Shorten(answer.GetReason())
	return CheckNames(answer.GetClusterId(), answer.GetReplicaId(), answer.GetBootId(), answer.GetVersion())
}
