package health

import (
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Member is a replica in Raft's configuration.
type Member struct {
	ReplicaID string
	Address   string
	Voter     bool
}

// Contact is what came of asking a member for its status.
type Contact = slimcppb.Contact

const (
	// Answers means that the member has described itself.
	Answers = slimcppb.Contact_CONTACT_ANSWERS
	// Refuses means that the member runs, but refuses the polling replica as outdated.
	Refuses = slimcppb.Contact_CONTACT_REFUSES
	// Silent means that the member is down, or cannot be reached.
	Silent = slimcppb.Contact_CONTACT_SILENT
)

// Status is the status of one member: what the member reports, and how the polling replica evaluates that.
type Status struct {
	Member
	// Contact says whether the member has answered. If not, all that it would report of itself is empty.
	Contact Contact
	// For a Silent member, these tell that a replica of another cluster, or of none, has its address. A
	// volume may then be missing, or the wrong one be mounted.
	RunsOtherCluster, RunsEmpty bool

	BootID  string
	Version string
	Schema  uint32
	Leader  bool
	// Healthy is true if the member answers, is in contact with a leader, has applied nearly all
	// entries and has no other problem. Otherwise Reason and Problem say what is wrong.
	Healthy bool
	Reason  slimcppb.Reason
	Problem string
	// namedPeer is the other member whose connection with this one Problem describes, or "".
	namedPeer string
	// onlyMissesLeader is true if the only problem is that the member cannot call the leader.
	onlyMissesLeader bool
	// onlyLogIsDamaged is true if the only problem is LogDamage, so that the member still commits.
	onlyLogIsDamaged bool
	// Ready is true if the member has caught up with its leader and serves nodes.
	Ready bool
	// LastIndex and LastTerm identify the member's last log entry. Applied and Generation are the index
	// and the generation of its state.
	LastIndex, LastTerm, Applied, Generation uint64
	// Lag is how many entries the member's state is behind the newest state of any member.
	Lag uint64
	// LastContact is the time since the member last heard from the leader. It is negative if the member
	// never did, or is the leader.
	LastContact time.Duration
	// LastWrite is the time since the member last appended to its log; negative if not known.
	LastWrite time.Duration
	// DiskProblem is why the member's last write to its log failed, or "" if it succeeded.
	DiskProblem string
	// LogDamage is what the member has found wrong with its log, or "". It still votes.
	LogDamage string
	// FreeBytes is the room on the member's disk; nil if not known.
	FreeBytes *uint64
	Sessions  uint64
	Draining  bool
	// Ports counts the connections of the member's listeners; nil if it reports none.
	Ports *slimcppb.PortCounters
	// Demoted is true if an operator has demoted the member, so that autopilot does not promote it.
	Demoted bool
	// CertificateUnnamed is true if the member's certificate does not contain its name.
	CertificateUnnamed bool
	// Hashes are the hashes of the member's state at the latest checkpoints, the log entries at which
	// all replicas compare their states.
	Hashes []*slimcppb.StateHash
	// Corruption is why the member's state must not be served, or "".
	Corruption string
	// Findings are the member's warnings for operators. They do not make it unhealthy.
	Findings []Finding
	// Roles are digests of the roles that the member grants to operators.
	Roles []string
	// EncryptionKeys are the ids of the keys with which the member has started; nil if not known.
	EncryptionKeys *slimcppb.EncryptionKeyIDs
	// Snapshots describes the member's scheduled snapshots; nil if it has no schedule, or reports none.
	Snapshots *slimcppb.SnapshotSchedule
	// FirstCertificate is the member's first certificate to expire; nil if it has none, or reports none.
	FirstCertificate *slimcppb.CertificateExpiry

	WallClock        time.Time     // the time on the member's machine when it answered
	RoundTrip        time.Duration // how long the member took to answer
	MemoryLimit      int64         // in bytes; 0: none is known
	WriteTime        time.Duration // of its latest write to the log; negative if not known
	DialFailures     []*slimcppb.DialFailure
	DialledMsAgo     map[string]int64 // by the ids of the voters that it can dial
	ReportedProblem  string           // why the member considers itself unhealthy
	Term             uint64           // the member's current Raft term
	LeaderID         string           // the leader that the member knows
	CannotCallLeader bool             // the member receives its leader's heartbeats, but cannot call that leader
}

// FromDescription returns the status of a member that has described itself, without a verdict.
func FromDescription(member Member, d *slimcppb.ReplicaDescription) Status {
	status := Status{
		Member: member, Contact: Answers, BootID: d.GetBootId(), Version: d.GetVersion(), Schema: d.GetSchema(),
		Leader:    d.GetReplicaId() != "" && d.GetLeaderId() == d.GetReplicaId(),
		LastIndex: d.GetLastIndex(), LastTerm: d.GetLastTerm(), Applied: d.GetAppliedIndex(),
		Generation: d.GetGeneration(), LastContact: -1, LastWrite: -1, DiskProblem: d.GetDiskProblem(), Sessions: d.GetSessions(), Draining: d.GetDraining(),
		Ports: d.GetPorts(), Hashes: d.GetHashes(), Corruption: d.GetCorruption(), Findings: findingsIn(d), DialFailures: d.GetDialFailures(),
		WallClock: time.Unix(0, d.GetTimeUnixNanos()), MemoryLimit: d.GetMemoryLimitBytes(), Roles: d.GetRoles(), Term: d.GetTerm(),
		Snapshots: d.GetSnapshots(), FirstCertificate: d.GetFirstCertificate(), WriteTime: -1, DialledMsAgo: d.GetDialledMsAgo(),
	}
	status.LogDamage, status.FreeBytes = d.GetLogDamage(), d.FreeBytes
	status.Ready = d.GetReady() && !d.GetDraining() // A replica that is stopping accepts no nodes.
	status.ReportedProblem, status.LeaderID, status.CannotCallLeader = d.GetProblem(), d.GetLeaderId(), d.GetMissesLeader()
	if d.LastContactMs != nil {
		status.LastContact = time.Duration(d.GetLastContactMs()) * time.Millisecond
	}
	if d.WriteMicros != nil {
		status.WriteTime = time.Duration(d.GetWriteMicros()) * time.Microsecond
	}
	if d.LastWriteMs != nil {
		status.LastWrite = time.Duration(d.GetLastWriteMs()) * time.Millisecond
	}
	return status
}

// Unreachable returns the status of a member that has not described itself, since it Refuses or is Silent.
func Unreachable(member Member, contact Contact, cause string) Status {
	status := FromDescription(member, &slimcppb.ReplicaDescription{})
	status.Contact = contact
	status.Reason, status.Problem = slimcppb.Reason_REASON_REPLICA_UNREACHABLE, "cannot be reached: "+cause
	return status
}

// CountVoters returns the number of voters among members, and of those that pass a test.
func CountVoters(members []Status, passes func(Status) bool) (voters, passing int) {
	for _, member := range members {
		if member.Voter {
			voters++
			if passes(member) {
				passing++
			}
		}
	}
	return voters, passing
}
