package cluster

import (
	"context"
	"slices"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// MemberStatus says how a member is doing, as it says itself and as the leader
// sees it.
type MemberStatus struct {
	Member
	BootID  string
	Version string
	Schema  uint32
	Leader  bool
	// Healthy: it answers, follows the same leader and has applied nearly all.
	// Otherwise Problem says what is wrong.
	Healthy bool
	Problem string
	// Ready: it has caught up with its leader and serves nodes.
	Ready bool
	// LastIndex, LastTerm, Applied and Generation are of its log and of its state.
	LastIndex, LastTerm, Applied, Generation uint64
	// Lag is how many entries its state is behind the newest state of a member.
	Lag uint64
	// LastContact is the time since it heard from the leader; negative: never, or
	// it leads.
	LastContact time.Duration
	// LastWrite is the time since its log grew; negative: not known.
	LastWrite time.Duration
	// DiskProblem says why its last write to the log failed, "" if it did not.
	DiskProblem string
	Sessions    uint64
	Draining    bool
	// Ports counts the connections of its listeners; nil: it does not say.
	Ports *slimcppb.PortCounters
	// Demoted: an operator keeps it from voting.
	Demoted bool
	// CertificateUnnamed: its certificate does not bear its name.
	CertificateUnnamed bool
	// Hashes of its state at the last checkpoints.
	Hashes []*slimcppb.StateHash
	// Corruption says why its state is not to be used.
	Corruption string
	// Notes are what it wants an operator to know; they leave it healthy.
	Notes []string
	// Roles are digests of the roles that it grants to operators. An older version reports none.
	Roles []string
	// EncryptionKeys are the ids of the keys with which it has started; nil: they are not known.
	EncryptionKeys *slimcppb.EncryptionKeyIDs
	// Snapshots describes its scheduled snapshots; nil: it has no schedule, or does not say.
	Snapshots *slimcppb.SnapshotSchedule
	// FirstCertificate is the one of its certificates that expires first; nil: it has none, or does not say.
	FirstCertificate *slimcppb.CertificateExpiry

	time         time.Time // by its machine's clock
	memoryLimit  int64     // in bytes; 0: none is known
	dialFailures []*slimcppb.DialFailure
	reported     string // why it is not healthy, by itself
	term         uint64 // its current one
	follows      string // the leader that it knows
	missesLeader bool   // it hears that one, and cannot call it
}

// Status is the state of the cluster as one replica sees it.
type Status struct {
	ClusterID string
	ReplicaID string // who answers
	LeaderID  string // empty: nobody leads
	// LeaderWorks: the leader has begun its work, and this replica has applied that.
	LeaderWorks bool
	Term        uint64
	Generation  uint64
	Index       uint64
	Schema      uint32 // active
	Members     []MemberStatus
	// FailureTolerance is how many more voters may fail before writes stop; 0 also
	// if they have stopped already. Only those count that are healthy and ready.
	FailureTolerance int
	// QuorumLost: nobody leads for this replica, and it reaches fewer voters than a
	// leader needs.
	QuorumLost bool
	// Alarm says which replicas' states differ, as this replica found when it led
	// last (protocol X4); "" if none do.
	Alarm string
	// StabilizationTime is how long a new member must be healthy before it votes, by this
	// replica's options.
	StabilizationTime time.Duration
	// Waiting says what a replica that is not a member waits for; "" if it waits for an operator.
	Waiting string
}

// Status asks every member how it is doing.
func (r *Replica) Status(ctx context.Context) Status {
	view := r.store.View()
	s := Status{
		ClusterID: r.ClusterID(), ReplicaID: r.ReplicaID(), LeaderID: r.raft.leaderID(), Term: r.raft.CurrentTerm(),
		Generation: view.Generation(), Index: view.Index(), Schema: view.ActiveSchema(),
	}
	s.LeaderWorks = r.Ready()
	s.StabilizationTime = r.peers.Autopilot.StabilizationTime
	s.Members = r.survey.all(ctx)
	if len(s.Members) == 0 {
		s.Waiting = waiting(r.peers, r.obstacles.Load())
	}
	for i, member := range s.Members {
		s.Members[i].CertificateUnnamed = r.certificates.Unnamed(member.ReplicaID)
		if member.ReplicaID == s.ReplicaID { // The state may have no record of a lone replica.
			s.Members[i].EncryptionKeys = &slimcppb.EncryptionKeyIDs{Ids: r.options.EncryptionKeys}
		}
	}
	switch {
	case r.Fenced() != "": // It takes no part in Raft, so only the others know who leads.
		s.LeaderID = leaderOfOthers(s.Members)
	case r.raft.leaderID() == "":
		s.LeaderID = "" // it was lost while the members were asked
	}
	s.Alarm, _ = r.checkpoints.alarm.Load().(string)
	blameDials(s.Members)
	s.FailureTolerance, s.QuorumLost = tolerance(s.Members, s.LeaderID)
	return s
}

// leaderOfOthers returns the leader of the newest term that a member in service knows; "" if none knows one.
func leaderOfOthers(members []MemberStatus) (id string) {
	var term uint64
	for _, member := range members {
		if member.Corruption == "" && member.follows != "" && member.term > term {
			id, term = member.follows, member.term
		}
	}
	return id
}

// tolerance says how many more voters may fail, and whether too many have already: as
// a replica sees it that knows this leader.
func tolerance(members []MemberStatus, leaderID string) (more int, lost bool) {
	voters, answering := countVoters(members, func(m MemberStatus) bool { return m.BootID != "" })
	_, good := countVoters(members, func(m MemberStatus) bool { return m.Healthy && m.Ready })
	needed := voters/2 + 1
	if slices.ContainsFunc(members, func(m MemberStatus) bool { return m.Leader && m.Healthy }) {
		more = max(0, good-needed)
	}
	return more, voters > 0 && leaderID == "" && answering < needed
}

// Alarm says what this replica was sent within the hour that no replica of its cluster
// can send; empty: nothing.
func (r *Replica) Alarm() string { return r.network.Alarm() }
