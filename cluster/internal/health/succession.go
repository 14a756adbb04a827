package health

import (
	"fmt"
	"slices"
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

// CountDependable returns the number of voters beside a member that is to go, and of those on which the
// cluster can depend without it. These are the healthy ones.
//
// But if that member takes no part in Raft anyway, the cluster depends on the others already. A voter with a
// damaged log then counts too, since its own repair has to wait for that member's successor.
func CountDependable(members []Status, goingID string) (voters, dependable int) {
	others := slices.DeleteFunc(slices.Clone(members), func(m Status) bool { return m.ReplicaID == goingID })
	takesPart := slices.ContainsFunc(members, func(m Status) bool {
		canCommit := m.Contact == Answers && m.Corruption == "" && m.DiskProblem == ""
		return m.ReplicaID == goingID && m.Voter && canCommit
	})
	return CountVoters(others, func(m Status) bool { return m.Healthy || m.onlyLogIsDamaged && !takesPart })
}
