package health

import (
	"fmt"
	"time"
)

const (
	// maxTransferLag is how many entries the target of a leadership transfer may be behind.
	maxTransferLag = 1024
	// maxTransferContact is the longest time since the target of a leadership transfer last heard from
	// the leader.
	maxTransferContact = 2 * time.Second
)

// WhyCannotLead returns why a member cannot take over the leadership, or "" if it can.
func (s *Status) WhyCannotLead(last uint64) string {
	switch {
	case !s.Voter:
		return "it has no vote"
	case s.Problem != "" && !s.onlyMissesLeader: // a member that cannot call the current leader can still replace it
		return s.Problem
	case s.LastContact > maxTransferContact:
		return fmt.Sprintf("it last heard from the leader %s ago", s.LastContact)
	case s.LastIndex+maxTransferLag < last:
		return fmt.Sprintf("it is %d entries behind", last-s.LastIndex)
	}
	return ""
}
