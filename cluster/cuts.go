package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// flagUndialableVoters flags voters as unhealthy until all healthy voters can dial each other. It
// begins with the voter that is part of the most failures, whose certificate or host name is the likely
// cause. Only the status uses it: autopilot must not treat such a replica as dead.
func flagUndialableVoters(members []MemberStatus) {
	for {
		counts, problems := make([]int, len(members)), make([]string, len(members))
		for from, member := range members {
			for _, failure := range member.dialFailures {
				to := slices.IndexFunc(members, func(m MemberStatus) bool { return m.ReplicaID == failure.GetReplicaId() })
				if to < 0 || !member.isHealthyVoter() || !members[to].isHealthyVoter() {
					continue
				}
				counts[from]++
				counts[to]++
				problems[from] = fmt.Sprintf("it cannot open a new connection to %s: %s", failure.GetReplicaId(), failure.GetReason())
				problems[to] = fmt.Sprintf("%s cannot open a new connection to it: %s", member.ReplicaID, failure.GetReason())
			}
		}
		if !slices.ContainsFunc(counts, func(count int) bool { return count > 0 }) {
			return
		}
		worst := slices.Index(counts, slices.Max(counts))
		members[worst].Healthy, members[worst].Problem = false, problems[worst]
	}
}

// nameCuts adds to the problem of each unhealthy member that runs with which other running members it
// cannot connect. failingFor returns for how long this replica's own dials of a member have failed.
//
// For example, cp-2 reaches the leader cp-1 and cp-3, which are cut apart. cp-3 only knows that it has
// no leader, and to cp-1 it looks dead. The status of each replica then names that pair.
func nameCuts(members []MemberStatus, failingFor func(id string) time.Duration) {
	var running []*MemberStatus
	for i := range members {
		member := &members[i]
		if member.BootID == "" {
			witness := findWitness(members, member.ReplicaID, failingFor(member.ReplicaID))
			if witness == "" {
				continue
			}
			member.Problem += fmt.Sprintf("; it runs, since %s reaches it", witness)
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
			case strings.Contains(member.Problem, other.ReplicaID):
			case member.cannotDial(other.ReplicaID):
				unreached = append(unreached, other.ReplicaID)
			case other.cannotDial(member.ReplicaID):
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

// findWitness returns a member that has dialled a replica well after this replica's own dials began to
// fail, or "" if there is none. An earlier dial proves nothing, since the replica may have died since.
func findWitness(members []MemberStatus, id string, failingFor time.Duration) string {
	for _, member := range members {
		if ago, ok := member.dialledMsAgo[id]; ok && ago >= 0 && ago < (failingFor-describeTimeout).Milliseconds() {
			return member.ReplicaID
		}
	}
	return ""
}

func (s *MemberStatus) isHealthyVoter() bool { return s.Voter && s.Healthy }

func (s *MemberStatus) cannotDial(id string) bool {
	return slices.ContainsFunc(s.dialFailures, func(failure *slimcppb.DialFailure) bool { return failure.GetReplicaId() == id })
}

// isCutFromAVoter reports whether dials fail, in either direction, between this member and a voter that answers.
func (s *MemberStatus) isCutFromAVoter(members []MemberStatus) bool {
	return slices.ContainsFunc(members, func(other MemberStatus) bool {
		return other.Voter && other.BootID != "" && (s.cannotDial(other.ReplicaID) || other.cannotDial(s.ReplicaID))
	})
}
