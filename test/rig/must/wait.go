package must

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// Wait polls a condition at an interval, until a timeout.
type Wait struct {
	Timeout, Interval time.Duration
}

// Poll calls a condition until it returns nil. After the timeout it returns the condition's last error.
func (w Wait) Poll(condition func() error) error {
	for deadline := time.Now().Add(w.Timeout); ; <-time.After(w.Interval) {
		err := condition()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("not within %v: %w", w.Timeout, err)
		}
	}
}

// UntilNoError ends the test if a condition still returns an error after the timeout.
func (w Wait) UntilNoError(tb testing.TB, condition func() error) {
	tb.Helper()
	Succeed(tb, w.Poll(condition))
}

// Holds reports whether a condition comes true before the timeout.
func (w Wait) Holds(condition func() bool) bool {
	return w.Poll(func() error {
		if condition() {
			return nil
		}
		return errors.New("not yet")
	}) == nil
}

// UntilTrue ends the test if a condition is still false after the timeout. what describes the condition.
func (w Wait) UntilTrue(tb testing.TB, what string, condition func() bool) {
	tb.Helper()
	if !w.Holds(condition) {
		tb.Fatalf("not within %v: %s", w.Timeout, what)
	}
}
