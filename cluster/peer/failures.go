package peer

import (
	"errors"
	"fmt"
	"syscall"
)

// joinDialErrors joins the errors of the dials to a replica's possible addresses into one line, the
// likeliest address first. Ordering them by time would hide the cause, since the dial to a machine that
// is off fails last. An error after the first is nil if that dial has not ended yet.
func joinDialErrors(failures []error) error {
	joined := failures[0]
	for _, err := range failures[1:] {
		// An address that is another replica's, or at which nothing listens, does not show why the wanted
		// one is unreachable.
		if err != nil && !errors.Is(err, ErrOtherReplica) && !errors.Is(err, syscall.ECONNREFUSED) {
			joined = fmt.Errorf("%w; %w", joined, err)
		}
	}
	return joined
}
