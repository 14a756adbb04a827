package dialfailure

import (
	"fmt"
	"strings"
)

// Failure is the step at which a sidecar's own dial has failed.
type Failure struct {
	Kind Kind
	// Detail is what the sidecar has seen. It has no login of a proxy.
	Detail string
	// Cause is the error that Detail describes. It may be nil.
	Cause error
}

func (f *Failure) Error() string { return fmt.Sprintf("%s: %s", f.Kind, f.Detail) }

// sidecarFinds stands between a node's answer to a dial and what its sidecar has added. A leader that does
// not know it shows the whole as the node's words.
const sidecarFinds = "; its sidecar finds that "

// AddTo returns a node's answer to a dial with the failure behind it.
func (f *Failure) AddTo(nodeError string) string { return nodeError + sidecarFinds + f.Error() }

// Explain returns the message of a link whose dial has failed. It names the step that the node's sidecar has
// found, or else the kind that the caller knows.
func Explain(answer string, known Kind) string {
	nodeError, found, _ := strings.Cut(answer, sidecarFinds)
	for _, kind := range kinds {
		if detail, ok := strings.CutPrefix(found, string(kind)+": "); ok {
			return fmt.Sprintf("%s: %s (the sidecar says: %s; the node says: %s)", kind, advice[kind], detail, nodeError)
		}
	}
	return known.Message(answer)
}

// Unwrap returns the cause.
func (f *Failure) Unwrap() error { return f.Cause }
