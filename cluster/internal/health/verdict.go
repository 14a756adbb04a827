package health

import (
	"cmp"
	"fmt"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// MaxLag is how many entries a healthy replica may be behind.
	MaxLag = 1000
	// MaxContact is the longest time since a healthy replica last heard from its leader.
	MaxContact = 2 * time.Second
	// maxStall is how long a healthy replica may be missing a log entry without writing any entry. It
	// is also how long its state may be of another generation than the leader's, as after a restore.
	maxStall = 2 * time.Second
	// maxWrite is how long a healthy replica's write to its log may take. A failover that needs
	// that replica takes four such writes, and operators' calls give up after ten seconds.
	maxWrite = 2 * time.Second
)

// problemLeaderUnreachable is the problem of a follower that receives the leader's heartbeats but
// cannot call it.
const problemLeaderUnreachable = "it hears the leader, and cannot call it"

// Observer is what the replica that judges knows of itself.
type Observer struct {
	// NewestApplied is the index of the newest state among all members.
	NewestApplied uint64

	// Leads is true on the leader. Only the leader compares the members with the fields below.
	Leads                       bool
	Term, LastIndex, Generation uint64
	// SinceSnapshot is how long ago it last began to write a snapshot.
	SinceSnapshot time.Duration
	// EntryAge returns how long ago an entry of its log was appended.
	EntryAge func(index uint64) time.Duration
}

// Judge sets the lag and the verdict of a member that answers.
func (o Observer) Judge(m *Status) {
	m.Lag = o.NewestApplied - m.Applied
	switch {
	case m.Corruption != "":
		m.Reason, m.Problem = slimcppb.Reason_REASON_REPLICA_CORRUPT, m.Corruption
	case m.Draining:
		m.Reason, m.Problem = slimcppb.Reason_REASON_REPLICA_STOPPING, "it is shutting down"
	case m.DiskProblem != "" || m.LogDamage != "":
		m.Reason, m.Problem = slimcppb.Reason_REASON_REPLICA_DISK_FAILED, cmp.Or(m.DiskProblem, m.LogDamage)
		m.onlyLogIsDamaged = m.DiskProblem == "" && o.findOtherProblem(new(*m)) == ""
	default:
		m.setOtherProblem(o.findOtherProblem(m))
	}
	m.Healthy = m.Problem == ""
}

// setOtherProblem sets a problem that has no reason of its own, unless it is "".
func (s *Status) setOtherProblem(problem string) {
	if problem != "" {
		s.Healthy, s.Reason, s.Problem = false, slimcppb.Reason_REASON_REPLICA_UNHEALTHY, problem
	}
}

func (o Observer) findOtherProblem(m *Status) string {
	switch {
	case m.ReportedProblem != "":
		return m.ReportedProblem
	case m.WriteTime >= maxWrite:
		return fmt.Sprintf("its disk takes %s for a write, which is too slow to rely on in an election", m.WriteTime.Round(100*time.Millisecond))
	case m.Leader:
		return ""
	case m.LastContact < 0:
		return "it has not heard from a leader yet"
	case m.LastContact > MaxContact:
		return fmt.Sprintf("it last heard from a leader %s ago", m.LastContact.Round(100*time.Millisecond))
	case m.Lag > MaxLag:
		return fmt.Sprintf("it is %d entries behind", m.Lag)
	case o.Leads && m.LastTerm > o.Term:
		return fmt.Sprintf("its log ends in term %d, a newer one", m.LastTerm)
	case o.Leads && m.Generation != o.Generation && o.SinceSnapshot > maxStall: // A restore needs a moment to reach all.
		return fmt.Sprintf("its state is of generation %d, the leader's of generation %d", m.Generation, o.Generation)
	case o.Leads && o.logIsStalled(m):
		return fmt.Sprintf("it is %d entries behind, and has written none for %s", o.LastIndex-m.LastIndex, m.LastWrite.Round(100*time.Millisecond))
	case m.CannotCallLeader:
		m.onlyMissesLeader = true
		return problemLeaderUnreachable
	}
	return ""
}

// logIsStalled reports whether a member has written nothing for maxStall although it lacks an entry
// that is older than that. A member may be in contact while no write reaches its disk. The check needs
// no earlier polls.
func (o Observer) logIsStalled(m *Status) bool {
	return m.LastIndex < o.LastIndex && m.LastWrite > maxStall && o.EntryAge(m.LastIndex+1) > maxStall
}
