package health

import (
	"fmt"
	"slices"
	"strings"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Self is what the replica that assesses the cluster knows of itself, after it has polled the members.
type Self struct {
	ReplicaID string
	// LeaderID is the leader that its Raft library names, or "".
	LeaderID string
	// With IsFenced or HasLostLog it takes no part in Raft, so only the others know who leads.
	IsFenced, HasLostLog bool
}

// Assessment is the one verdict on the cluster. Commands, errors, logs, metrics and the console only show it.
type Assessment struct {
	// LeaderID is the leader that the replica follows or, if it takes no part in Raft, that the others
	// follow. It is "" if there is none.
	LeaderID string
	// FailureTolerance is how many more voters may fail before writes stop; it is also 0 if writes have
	// stopped already. Only healthy and ready voters count.
	FailureTolerance int
	// QuorumLost is true if too few voters answer to elect a leader, and nothing shows that the cluster
	// goes on without this replica: no member has a leader, and none refuses this replica.
	QuorumLost bool
	// Advice says why this member hears no leader, and what to do. It is nil if it hears one.
	Advice *Finding
}

// IsWaitInVain reports whether the replica cannot get a leader until an operator or a repair helps.
func (a Assessment) IsWaitInVain() bool {
	return a.QuorumLost || a.Advice != nil && a.Advice.Reason == slimcppb.Reason_REASON_REPLICA_OUTDATED
}

// Assess returns the verdict on a cluster, from one replica's poll of all members.
func Assess(members []Status, self Self) Assessment {
	if len(members) == 0 {
		return Assessment{}
	}
	var verdict Assessment
	count := takeCensus(members, self.ReplicaID)
	takesPart := !self.IsFenced && !self.HasLostLog
	if takesPart && isLeaderAlive(members, self) {
		verdict.LeaderID = self.LeaderID
	} else {
		if !takesPart && count.led != nil {
			verdict.LeaderID = count.led.LeaderID
		}
		verdict.QuorumLost = count.led == nil && len(count.refusing) == 0 && count.answering < count.needed()
		verdict.Advice = advise(count, self, verdict.QuorumLost)
	}
	if slices.ContainsFunc(members, func(m Status) bool { return m.Leader && m.Healthy }) {
		verdict.FailureTolerance = max(0, count.good-count.needed())
	}
	return verdict
}

// isLeaderAlive reports whether the leader that a replica names still leads. The name alone does not show
// that, since a replica that cannot write its log stands for no election, and so never forgets its leader.
func isLeaderAlive(members []Status, self Self) bool {
	own := slices.IndexFunc(members, func(m Status) bool { return m.ReplicaID == self.ReplicaID })
	switch {
	case self.LeaderID == "":
		return false
	case self.LeaderID == self.ReplicaID, own < 0: // A replica that is still joining has not polled itself.
		return true
	}
	saysItLeads := slices.ContainsFunc(members, func(m Status) bool { return m.ReplicaID == self.LeaderID && m.Leader })
	return members[own].hasJustHeardLeader() || saysItLeads
}

func (s *Status) hasJustHeardLeader() bool { return s.LastContact >= 0 && s.LastContact <= MaxContact }

// census counts what a poll has found.
type census struct {
	voters int
	// Of the voters, answering have described themselves, withoutLog have reported a failed disk, and good
	// are healthy and ready.
	answering, withoutLog, good int
	silent                      []string // the ids of the voters that do not run, as far as is known
	refusing                    []string // the ids of the members that refuse this replica
	foreign, empty              []string // the ids of the voters in whose place runs a replica of another cluster, or of none

	own Status
	led *Status // of the other members that have a leader, the one with the newest term; nil if none has
}

func (c census) needed() int { return c.voters/2 + 1 }

func takeCensus(members []Status, ownID string) (c census) {
	for _, member := range members {
		switch {
		case member.ReplicaID == ownID:
			c.own = member
		case member.Contact == Refuses:
			c.refusing = append(c.refusing, member.ReplicaID)
		case member.hasLeader(members) && (c.led == nil || member.Term > c.led.Term):
			c.led = &member
		}
		if member.Voter && member.Contact == Silent {
			c.silent = append(c.silent, member.ReplicaID)
		}
		if member.Voter && member.RunsOtherCluster {
			c.foreign = append(c.foreign, member.ReplicaID)
		}
		if member.Voter && member.RunsEmpty {
			c.empty = append(c.empty, member.ReplicaID)
		}
	}
	c.voters, c.answering = CountVoters(members, func(m Status) bool { return m.Contact == Answers })
	_, c.withoutLog = CountVoters(members, func(m Status) bool { return m.Reason == slimcppb.Reason_REASON_REPLICA_DISK_FAILED })
	_, c.good = CountVoters(members, func(m Status) bool { return m.Healthy && m.Ready })
	return c
}

// hasLeader reports whether a member leads, or has just heard from a leader that does not deny it. A member
// that is out of service does not count.
func (s *Status) hasLeader(members []Status) bool {
	if s.Corruption != "" || s.LeaderID == "" {
		return false
	}
	isDenied := slices.ContainsFunc(members, func(m Status) bool { return m.ReplicaID == s.LeaderID && m.Contact == Answers && !m.Leader })
	return s.Leader || s.hasJustHeardLeader() && !isDenied
}

// advise says why a replica hears no leader, and what to do. A recovery makes a second cluster if the first
// still runs, and keeps only what this replica has. So only the last of the cases of a lost quorum advises one.
func advise(c census, self Self, isQuorumLost bool) *Finding {
	tally := fmt.Sprintf("%d of %d voters answer, %d are needed", c.answering, c.voters, c.needed())
	if len(c.silent) > 0 {
		tally += fmt.Sprintf(" (no answer from %s)", strings.Join(c.silent, ", "))
	}
	lost := ""
	if isQuorumLost {
		lost = "quorum lost: " + tally + ", and "
	}
	switch {
	case self.IsFenced:
		return &Finding{
			Reason: slimcppb.Reason_REASON_REPLICA_FENCED, Cause: lost + "this replica is fenced, so it hears no leader",
			Remedy: "start any other replica that is down, and keep this one's files until you have read slim-cp troubleshoot a-replica-is-fenced",
		}
	case self.HasLostLog, isQuorumLost && c.own.Reason == slimcppb.Reason_REASON_REPLICA_DISK_FAILED:
		return &Finding{
			Reason: slimcppb.Reason_REASON_REPLICA_DISK_FAILED, Cause: lost + "this replica cannot use its disk",
			Remedy: "start any other replica that is down, and " + keepRunning,
		}
	case c.led != nil:
		return &Finding{
			Reason: slimcppb.Reason_REASON_REPLICA_CUT_OFF,
			Cause:  fmt.Sprintf("this replica hears no leader, but %s knows that %s leads", c.led.ReplicaID, c.led.LeaderID),
			Remedy: "use another replica; if this lasts, check DNS, the firewall and the certificates between this replica and the leader",
		}
	case len(c.refusing) > 0 && c.answering < c.needed():
		return &Finding{
			Reason: slimcppb.Reason_REASON_REPLICA_OUTDATED,
			Cause: fmt.Sprintf("this replica is refused as outdated by %s, as after a start from an old disk image",
				strings.Join(c.refusing, ", ")),
			Remedy: "use another replica; this one repairs itself once their leader agrees, and if its log says that it does not, replace it",
		}
	case isQuorumLost && c.own.Corruption != "":
		return &Finding{
			Reason: slimcppb.Reason_REASON_REPLICA_CORRUPT, Cause: lost + "this replica's state must not be used",
			Remedy: "start the others again, and then replace this replica",
		}
	case isQuorumLost && len(c.foreign) > 0:
		return &Finding{
			Reason: slimcppb.Reason_REASON_QUORUM_LOST, Cause: lost + "replicas of another cluster run in place of " + strings.Join(c.foreign, ", "),
			Remedy: "check that each replica, also this one, has its own volume: read slim-cp troubleshoot a-volume-was-mounted-late",
		}
	case isQuorumLost:
		first := "start the others again"
		if len(c.empty) > 0 {
			first = "mount the volumes of " + strings.Join(c.empty, ", ") + ", which run without their files, and start any other"
		}
		return &Finding{
			Reason: slimcppb.Reason_REASON_QUORUM_LOST, Cause: "quorum lost: " + tally,
			Remedy: first + "; if they are lost for good, save what this one has with slim-cp snapshot save --stale, " +
				"stop it, and run slim-cp cluster recover",
		}
	case c.answering-c.withoutLog < c.needed():
		return &Finding{Reason: slimcppb.Reason_REASON_REPLICA_DISK_FAILED, Cause: "too few voters can use their disks", Remedy: keepRunning}
	}
	return &Finding{
		Reason: slimcppb.Reason_REASON_NO_LEADER, Cause: "nobody leads yet: " + tally,
		Remedy: "wait for the election; if none succeeds, read the replicas' logs",
	}
}

// keepRunning is the remedy for replicas without a usable log, whose memory may have the last copy of the state.
const keepRunning = "stop no replica before you have read slim-cp troubleshoot a-replicas-files-are-damaged"
