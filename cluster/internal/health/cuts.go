package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// pollMargin allows for the time that the poll of the other member has taken.
const pollMargin = time.Second

// FlagUndialableVoters flags voters as unhealthy until all healthy voters can dial each other. It
// begins with the voter that is part of the most failures, whose certificate or host name is the likely
// cause. Only the status uses it: autopilot must not treat such a replica as dead.
func FlagUndialableVoters(members []Status) {
	for {
		counts, problems, peers := make([]int, len(members)), make([]string, len(members)), make([]string, len(members))
		for from, member := range members {
			for _, failure := range member.DialFailures {
				to := slices.IndexFunc(members, func(m Status) bool { return m.ReplicaID == failure.GetReplicaId() })
				if to < 0 || !member.isHealthyVoter() || !members[to].isHealthyVoter() {
					continue
				}
				counts[from]++
				counts[to]++
				peers[from], peers[to] = failure.GetReplicaId(), member.ReplicaID
				problems[from] = fmt.Sprintf("it cannot open a new connection to %s: %s", failure.GetReplicaId(), failure.GetReason())
				problems[to] = fmt.Sprintf("%s cannot open a new connection to it: %s", member.ReplicaID, failure.GetReason())
			}
		}
		if !slices.ContainsFunc(counts, func(count int) bool { return count > 0 }) {
			return
		}
		worst := slices.Index(counts, slices.Max(counts))
		members[worst].setOtherProblem(problems[worst])
		members[worst].namedPeer = peers[worst]
	}
}

// NameCuts adds to the problem of each unhealthy member that runs with which other running members it
// cannot connect. failingFor returns for how long this replica's own dials of a member have failed.
//
// For example, cp-2 reaches the leader cp-1 and cp-3, which are cut apart. cp-3 only knows that it has
// no leader, and to cp-1 it looks dead. The status of each replica then names that pair.
func NameCuts(members []Status, failingFor func(id string) time.Duration) {
	var running []*Status
	for i := range members {
		member := &members[i]
		if member.Contact != Answers {
			reachedBy := findMemberThatReaches(members, member.ReplicaID, failingFor(member.ReplicaID))
			if reachedBy == "" {
				continue
			}
			member.Problem += fmt.Sprintf("; it runs, since %s reaches it", reachedBy)
			member.namedPeer = reachedBy
		}
		running = append(running, member)
	}
	for _, member := range running {
		if member.Healthy {
			continue
		}
		var unreached, unreaching []string
		for _, other := range running {
			switch {
			case member.namedPeer == other.ReplicaID:
			case member.CannotDial(other.ReplicaID):
				unreached = append(unreached, other.ReplicaID)
			case other.CannotDial(member.ReplicaID):
				unreaching = append(unreaching, other.ReplicaID)
			}
		}
		if len(unreached) > 0 {
			member.Problem += "; it cannot connect to " + strings.Join(unreached, ", ")
		}
		if len(unreaching) > 0 {
			member.Problem += "; " + strings.Join(unreaching, ", ") + " cannot connect to it"
		}
	}
}

// findMemberThatReaches returns a member that has dialled a replica well after this replica's own dials began to
// fail, or "" if there is none. An earlier dial proves nothing, since the replica may have died since.
func findMemberThatReaches(members []Status, id string, failingFor time.Duration) string {
	for _, member := range members {
		if ago, ok := member.DialledMsAgo[id]; ok && ago >= 0 && ago < (failingFor-pollMargin).Milliseconds() {
			return member.ReplicaID
		}
	}
	return ""
}

func (s *Status) isHealthyVoter() bool { return s.Voter && s.Healthy }

// CannotDial reports whether this member's dials of a replica keep failing.
func (s *Status) CannotDial(id string) bool {
	return slices.ContainsFunc(s.DialFailures, func(failure *slimcppb.DialFailure) bool { return failure.GetReplicaId() == id })
}

// IsCutFromAVoter reports whether dials fail, in either direction, between this member and a voter that answers.
func (s *Status) IsCutFromAVoter(members []Status) bool {
	return slices.ContainsFunc(members, func(other Status) bool {
		return other.Voter && other.Contact == Answers && (s.CannotDial(other.ReplicaID) || other.CannotDial(s.ReplicaID))
	})
}
