package peer

import (
	"errors"
	"fmt"
)

// joinFailures puts the failures of a replica's targets into one line, the likeliest target first.
// The order in which they have failed would hide the cause, since a machine that is off fails last.
// A later target that has no result yet is nil.
func joinFailures(failures []error) error {
	joined := failures[0]
	for _, err := range failures[1:] {
		// That others answer at their own addresses says nothing about why this replica is away.
		if err != nil && !errors.Is(err, ErrOtherReplica) {
			joined = fmt.Errorf("%w; %w", joined, err)
		}
	}
	return joined
}
