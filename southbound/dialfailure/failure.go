package dialfailure

import (
	"fmt"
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

// Unwrap returns the cause.
func (f *Failure) Unwrap() error { return f.Cause }
