package errs

import (
	"errors"
	"fmt"
)

// Errors of a proposal, and reasons for which a replica stops.
var (
	ErrUnknownOutcome = errors.New("outcome unknown")
	ErrNotLeader      = errors.New("this replica does not lead")
	ErrNoLeader       = errors.New("no leader")
	ErrOverloaded     = errors.New("too many proposals in flight")
	ErrTooLarge       = errors.New("command is too large")
	ErrInvalidCommand = errors.New("command cannot be proposed")
	ErrShutdown       = errors.New("replica is shutting down")
	ErrWrongCluster   = errors.New("wrong cluster")
	ErrRemoved        = errors.New("replica was removed from the cluster")
	ErrDuplicate      = errors.New("another process runs with a copy of this data directory")
)

// UnknownOutcomeError reports why the outcome of a command is not known. It matches ErrUnknownOutcome
// and wraps the cause.
type UnknownOutcomeError struct {
	Cause error
}

func (e *UnknownOutcomeError) Error() string {
	return fmt.Sprintf("%v, the command may or may not take effect: %v", ErrUnknownOutcome, e.Cause)
}

// Is makes errors.Is(err, ErrUnknownOutcome) true.
func (e *UnknownOutcomeError) Is(target error) bool { return target == ErrUnknownOutcome }

// Unwrap returns the cause, for instance a context's error.
func (e *UnknownOutcomeError) Unwrap() error { return e.Cause }

// FromRemote returns an error for a failure that another replica has reported. It has that replica's text,
// and matches kind in errors.Is.
func FromRemote(text string, kind error) error { return fmt.Errorf("%s%.0w", text, kind) }

// PreferUnknownOutcome returns the final error of a proposal that was retried. If the last attempt
// failed with err and an earlier attempt had an unknown outcome, it returns that earlier error, since
// the command may still take effect.
func PreferUnknownOutcome(unknownOutcome, err error) error {
	if err == nil || unknownOutcome == nil {
		return err
	}
	return unknownOutcome
}
