package peer

import (
	"errors"
	"fmt"
)

// joinDialErrors joins the errors of the dials to a replica's possible addresses into one line, the
// likeliest address first. Ordering them by time would hide the cause, since the dial to a machine that
// is off fails last. An error after the first is nil if that dial has not ended yet.
func joinDialErrors(failures []error) error {
	joined := failures[0]
	for _, err := range failures[1:] {
		// Skip ErrOtherReplica: it only shows that an address belongs to another replica, and not why
		// the wanted one is unreachable.
		if err != nil && !errors.Is(err, ErrOtherReplica) {
			joined = fmt.Errorf("%w; %w", joined, err)
		}
	}
	return joined
}
