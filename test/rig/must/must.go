package must

import "testing"

// Succeed ends the test if a step has returned an error.
func Succeed(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// Value returns the result of a call that cannot fail in a sound test. It panics if the call has failed.
func Value[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
