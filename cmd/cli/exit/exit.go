package exit

import (
	"errors"
	"fmt"
)

// The exit codes that all commands share. A command with further codes returns errors that have a
// method ExitCode() int.
const (
	Done   = 0
	Failed = 1
	Usage  = 2
	// UnknownOutcome means that a change may or may not have been made, or is not complete.
	UnknownOutcome = 3
	// NotConverged means that the fleet has not reached the wanted state in time.
	NotConverged = 4
	// InvalidFile means that a replica or a sidecar cannot start until its file is corrected, so that a
	// supervisor need not try again. It is EX_CONFIG of sysexits.h.
	InvalidFile = 78
)

// Code returns the exit code for an error: Done for nil, the result of the error's ExitCode
// method if it has one, and otherwise Failed.
func Code(err error) int {
	if err == nil {
		return Done
	}
	var coded interface{ ExitCode() int }
	if errors.As(err, &coded) {
		return coded.ExitCode()
	}
	return Failed
}

// codeError is an error with an exit code other than Failed.
type codeError struct {
	code  int
	cause error
}

func (e *codeError) Error() string { return e.cause.Error() }
func (e *codeError) Unwrap() error { return e.cause }
func (e *codeError) ExitCode() int { return e.code }

// WithCode returns an error that reads like cause, and has the exit code.
func WithCode(code int, cause error) error { return &codeError{code, cause} }

// Quietly is an exit code for an outcome that is no fault. It is an error only to reach the end of the
// program, which prints nothing for it.
type Quietly int

func (q Quietly) Error() string { return fmt.Sprintf("exit code %d", int(q)) }

// ExitCode returns the code.
func (q Quietly) ExitCode() int { return int(q) }

// Lines returns the lines to print: none.
func (Quietly) Lines() []string { return nil }

// UsageErrorf returns an error with the code Usage: the command was called wrongly, and nothing was attempted.
func UsageErrorf(text string, args ...any) error {
	return WithCode(Usage, fmt.Errorf(text, args...))
}

// NotConvergedError returns an error with the code NotConverged, for a command that got an answer but not
// the wanted one.
func NotConvergedError(text string) error { return WithCode(NotConverged, errors.New(text)) }
