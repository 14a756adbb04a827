package dialfailure

import (
	"fmt"
	"strings"
)

// Failure describes the step at which a sidecar's own dial failed.
type Failure struct {
	Kind Kind
	// Detail describes what the sidecar observed. It contains no proxy credentials.
	Detail string
	// Cause is the error that Detail describes. It may be nil.
	Cause error
}

func (f *Failure) Error() string { return fmt.Sprintf("%s: %s", f.Kind, f.Detail) }

// sidecarSeparator separates a node's dial error from the failure that its sidecar appended. A leader
// that does not know the separator shows the whole text as the node's error.
const sidecarSeparator = "; its sidecar finds that "

// AppendTo returns a node's dial error with this failure appended.
func (f *Failure) AppendTo(nodeError string) string { return nodeError + sidecarSeparator + f.Error() }

// LinkMessage returns the status message of a link whose dial failed. answer is the node's error. The
// message names the failure that the node's sidecar appended to that error or, if there is none, the
// kind known.
func LinkMessage(answer string, known Kind) string {
	nodeError, found, _ := strings.Cut(answer, sidecarSeparator)
	for _, kind := range kinds {
		if detail, ok := strings.CutPrefix(found, string(kind)+": "); ok {
			return fmt.Sprintf("%s: %s (the sidecar says: %s; the node says: %s)", kind, advice[kind], detail, nodeError)
		}
	}
	return known.Message(answer)
}

// Unwrap returns the cause.
func (f *Failure) Unwrap() error { return f.Cause }
