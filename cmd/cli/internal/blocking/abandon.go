package blocking

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// abandonAfter is how long RunOrAbandon waits for work to return after its context has ended. Only work
// that is blocked in the kernel takes longer, such as a write to a pipe that nobody reads.
const abandonAfter = 2 * time.Second

// ErrBlocked is the error of work that was abandoned.
var ErrBlocked = errors.New("gave up waiting for a file, a pipe or a terminal")

// RunOrAbandon runs work and returns its error. Once ctx has ended, it waits only for abandonAfter, and
// then returns ErrBlocked. Blocked work cannot be interrupted, so its goroutine is left behind; the
// process is about to exit.
func RunOrAbandon(ctx context.Context, work func() error) error {
	done := make(chan error, 1)
	go func() { done <- work() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(abandonAfter):
		return fmt.Errorf("%w: %s", ErrBlocked, context.Cause(ctx).Error())
	}
}
