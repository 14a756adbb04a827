package suite

import (
	"os"
	"testing"
)

// The environment variable SUITE has these values. Without it, "go test" runs all tests but those of LibraryFault.
const (
	variable      = "SUITE"
	usual         = "usual"
	libraryFaults = "library-faults"
)

// Slow keeps a test that takes seconds out of "make test-short".
func Slow(tb testing.TB) {
	tb.Helper()
	if testing.Short() {
		tb.Skip("slow")
	}
}

// Heavy is for a test that fills a bound, which takes ten times as long with the race
// detector. Only the runs without that detector have it.
func Heavy(tb testing.TB) {
	tb.Helper()
	Slow(tb)
	if race {
		tb.Skip("too heavy for the race detector")
	}
}

// Long is for a test that takes much CPU time: a random search, or one with many variants, a large
// input or minutes of simulated time. "make test" leaves it to "make test-long".
func Long(tb testing.TB) {
	tb.Helper()
	Slow(tb)
	if os.Getenv(variable) == usual {
		tb.Skip(`"make test-long" runs this`)
	}
}

// LibraryFault is for a test which shows that hashicorp/raft still has a fault, and so that
// our remedy is still needed. Only a new version of the library can change its result, so
// only "make library-faults" runs it.
func LibraryFault(tb testing.TB) {
	tb.Helper()
	if os.Getenv(variable) != libraryFaults {
		tb.Skip(`"make library-faults" runs this`)
	}
}
