package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/cluster/raftlog"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// describeTimeout bounds the question how a replica is doing.
	describeTimeout = time.Second
	// maxHealthyLag is how many entries a healthy replica may be behind.
	maxHealthyLag = 1000
	// maxHealthyContact is how long ago a healthy replica heard from its leader.
	maxHealthyContact = 2 * time.Second
	// maxStandstill is how long a healthy replica may lack an entry and write none,
	// and be of another generation.
	maxStandstill = 2 * time.Second
)

// survey asks the members how they are, and judges their health.
type survey struct {
	raft    consensus
	store   *fsm.Store
	log     *raftlog.Store
	network connector
	dials   *dials
	own     func() *slimcppb.ReplicaDescription
}

// all asks all members at once.
func (s *survey) all(ctx context.Context) []MemberStatus {
	return s.these(ctx, s.raft.members())
}

// these asks members. How far each is behind is judged by the newest state
// among theirs and this replica's, which may be behind itself.
func (s *survey) these(ctx context.Context, members []Member) []MemberStatus {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	statuses := make([]MemberStatus, len(members))
	var asking sync.WaitGroup
	for i, member := range members {
		asking.Go(func() {
			description, err := s.ask(ctx, member)
			if err == nil {
				statuses[i] = memberStatus(member, description)
			} else { // what another replica says at its address is not its own
				statuses[i] = memberStatus(member, nil)
				statuses[i].Problem = "cannot be reached: " + status.Convert(err).Message()
			}
		})
	}
	asking.Wait()
	view := s.store.View()
	newest := view.Index()
	for _, status := range statuses {
		newest = max(newest, status.Applied)
	}
	for i := range statuses {
		s.judge(&statuses[i], view, newest)
	}
	return statuses
}

// judge says whether a member that was asked is healthy.
func (s *survey) judge(status *MemberStatus, view *fsm.View, newest uint64) {
	if record, ok := view.Replica(status.ReplicaID); ok {
		status.Demoted = record.Demoted
		status.Version = cmp.Or(status.Version, record.Version) // what it said when it started
		if record.BootID != "" {
			status.EncryptionKeys = &slimcppb.EncryptionKeyIDs{Ids: record.EncryptionKeys}
		}
	}
	if status.Problem != "" { // it cannot be reached
		return
	}
	status.Lag = newest - status.Applied
	status.Problem = s.problem(status)
	status.Healthy = status.Problem == ""
}

func (s *survey) ask(ctx context.Context, member Member) (*slimcppb.ReplicaDescription, error) {
	if member.ReplicaID == s.raft.ownID {
		return s.own(), nil
	}
	conn, err := s.network.ConnTo(member.ReplicaID, false)
	if err != nil {
		return nil, err
	}
	if err := WaitConnected(ctx, conn); err != nil {
		reason := strings.TrimPrefix(s.dials.reason(member.ReplicaID), ": dial tcp "+member.Address+": connect")
		return nil, fmt.Errorf("no connection to %s%s", member.Address, peer.Shorten(reason))
	}
	description, err := slimcppb.NewReplicaServiceClient(conn).Describe(ctx, &slimcppb.DescribeRequest{})
	if err == nil {
		err = checkDescription(description)
	}
	if err == nil && description.GetReplicaId() != member.ReplicaID {
		err = fmt.Errorf("at %s runs %s", member.Address, description.GetReplicaId())
	}
	if err != nil {
		return nil, err
	}
	shortenDescription(description)
	return description, nil
}

func memberStatus(member Member, d *slimcppb.ReplicaDescription) MemberStatus {
	status := MemberStatus{
		Member: member, BootID: d.GetBootId(), Version: d.GetVersion(), Schema: d.GetSchema(),
		Leader:    d.GetReplicaId() != "" && d.GetLeaderId() == d.GetReplicaId(),
		LastIndex: d.GetLastIndex(), LastTerm: d.GetLastTerm(), Applied: d.GetAppliedIndex(),
		Generation: d.GetGeneration(), LastContact: -1, LastWrite: -1, DiskProblem: d.GetDiskProblem(), Sessions: d.GetSessions(), Draining: d.GetDraining(),
		Ports: d.GetPorts(), Hashes: d.GetHashes(), Corruption: d.GetCorruption(), Notes: d.GetNotes(), dialFailures: d.GetDialFailures(),
		time: time.Unix(0, d.GetTimeUnixNanos()), memoryLimit: d.GetMemoryLimitBytes(), Roles: d.GetRoles(), term: d.GetTerm(),
		Snapshots: d.GetSnapshots(), FirstCertificate: d.GetFirstCertificate(),
	}
	// An older version does not say whether it is ready. One that is stopping takes no nodes.
	status.Ready = d != nil && !d.GetDraining() && (d.Ready == nil || d.GetReady())
	status.reported, status.follows, status.missesLeader = d.GetProblem(), d.GetLeaderId(), d.GetMissesLeader()
	if d != nil && d.LastContactMs != nil {
		status.LastContact = time.Duration(d.GetLastContactMs()) * time.Millisecond
	}
	if d != nil && d.LastWriteMs != nil {
		status.LastWrite = time.Duration(d.GetLastWriteMs()) * time.Millisecond
	}
	return status
}

// problem says why a member that answers is not healthy, "" if it is.
func (s *survey) problem(m *MemberStatus) string {
	switch {
	case m.Corruption != "":
		return m.Corruption
	case m.Draining:
		return "it is shutting down"
	case m.DiskProblem != "":
		return m.DiskProblem
	case m.reported != "":
		return m.reported
	case m.Leader:
		return ""
	case m.LastContact < 0:
		return "it has not heard from a leader yet"
	case m.LastContact > maxHealthyContact:
		return fmt.Sprintf("it last heard from a leader %s ago", m.LastContact.Round(100*time.Millisecond))
	case m.Lag > maxHealthyLag:
		return fmt.Sprintf("it is %d entries behind", m.Lag)
	case m.LastTerm != 0 && s.raft.State() == raft.Leader && m.LastTerm > s.raft.CurrentTerm():
		return fmt.Sprintf("its log ends in term %d, a newer one", m.LastTerm)
	case s.ofOtherGeneration(m):
		return fmt.Sprintf("its state is of generation %d, the leader's of generation %d", m.Generation, s.store.View().Generation())
	case s.standsStill(m):
		return fmt.Sprintf("it is %d entries behind, and has written none for %s",
			s.raft.LastIndex()-m.LastIndex, m.LastWrite.Round(100*time.Millisecond))
	case m.missesLeader:
		return problemMissesLeader
	}
	return ""
}

// ofOtherGeneration reports whether a member has not the leader's generation, and it
// is not the moment that a restore takes to reach all.
func (s *survey) ofOtherGeneration(m *MemberStatus) bool {
	return s.raft.State() == raft.Leader && m.Generation != s.store.View().Generation() &&
		s.log.Disk.SinceSnapshot() > maxStandstill
}

// standsStill reports whether a member writes nothing though there is something to
// write: it may be in touch, and no write reach its disk. It needs no memory of
// earlier looks.
func (s *survey) standsStill(m *MemberStatus) bool {
	return s.raft.State() == raft.Leader && m.LastIndex < s.raft.LastIndex() &&
		m.LastWrite > maxStandstill && s.entryAge(m.LastIndex+1) > maxStandstill
}

// entryAge is how long ago an entry was appended, by the clock of the leader that did
// it: very long if it is not in the log any more.
func (s *survey) entryAge(index uint64) time.Duration {
	var entry raft.Log
	err := s.log.Logs.GetLog(index, &entry)
	switch {
	case errors.Is(err, raft.ErrLogNotFound):
		return math.MaxInt64
	case err != nil:
		return 0
	}
	return time.Since(entry.AppendedAt)
}

// keepsQuorum refuses to remove or demote a voter if those that remain and answer
// are fewer than a quorum of them (hashicorp/consul#5922).
func (s *survey) keepsQuorum(ctx context.Context, leaving Member) error {
	if !leaving.Voter {
		return nil
	}
	others := slices.DeleteFunc(s.all(ctx), func(m MemberStatus) bool { return m.ReplicaID == leaving.ReplicaID })
	voters, healthy := countVoters(others, func(m MemberStatus) bool { return m.Healthy })
	switch {
	case voters == 0:
		return fmt.Errorf("%w: %s is the last voter", ErrMembership, leaving.ReplicaID)
	case healthy < voters/2+1:
		return fmt.Errorf("%w: without %s only %d of %d voters are healthy, and %d are needed: bring another replica back first",
			ErrMembership, leaving.ReplicaID, healthy, voters, voters/2+1)
	}
	return nil
}

// countVoters returns the number of voters among members, and of those that pass a test.
func countVoters(members []MemberStatus, passes func(MemberStatus) bool) (voters, passing int) {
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
