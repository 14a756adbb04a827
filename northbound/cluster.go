package northbound

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Cluster is what a replica is part of. cluster.Replica is one.
type Cluster interface {
	Leader
	Membership
	Snapshots
}

// Membership tells and changes who the replicas are.
type Membership interface {
	ClusterID() string
	Members() []cluster.Member
	// Status asks every member how it is doing.
	Status(ctx context.Context) cluster.Status

	// What a replica does for itself. Each may be repeated.
	Init(ctx context.Context) error
	Join(ctx context.Context, address string) error
	Leave(ctx context.Context) error

	// What the leader does. Each may be repeated.
	Remove(ctx context.Context, nameOrID string) error
	Promote(ctx context.Context, nameOrID string) error
	Demote(ctx context.Context, nameOrID string) error
	TransferLeadership(ctx context.Context, nameOrID string) (to string, err error)
	FinalizeUpgrade(ctx context.Context) (schema uint32, err error)
}

const (
	// initTimeout bounds Init, which waits until the new cluster has a leader.
	initTimeout = 12 * time.Second
	// joinAttempt bounds the request to be taken in. What follows lasts as long as
	// the caller waits.
	joinAttempt = 15 * time.Second
	// maxHostBytes bounds the host of an address: no name of the DNS is longer.
	maxHostBytes = 253
	// joinPollInterval is how often a joining replica looks how far it is.
	joinPollInterval = 250 * time.Millisecond
)

// ClusterStatus says how the cluster is doing, as this replica sees it. It needs
// no leader.
func (s *Service) ClusterStatus(ctx context.Context, _ *slimcppb.ClusterStatusRequest) (*slimcppb.ClusterStatusResponse, error) {
	if err := s.needCluster(); err != nil {
		return nil, err
	}
	seen := s.cluster.Status(ctx)
	response := &slimcppb.ClusterStatusResponse{
		ClusterId: seen.ClusterID, ReplicaId: seen.ReplicaID, LeaderId: seen.LeaderID, Term: seen.Term,
		Generation: seen.Generation, Index: seen.Index, Schema: seen.Schema,
		FailureTolerance: uint32(seen.FailureTolerance), Notes: s.notes(), LeaderWorks: seen.LeaderWorks,
		QuorumLost: seen.QuorumLost, Waiting: unlessZero(seen.Waiting),
	}
	for _, member := range seen.Members {
		response.Replicas = append(response.Replicas, replicaStatus(member, seen.LeaderID))
		if member.ReplicaID != seen.ReplicaID { // Its own are among the notes already.
			for _, note := range member.Notes {
				response.Notes = append(response.Notes, member.ReplicaID+": "+note)
			}
		}
	}
	response.Notes = append(response.Notes, rolesNotes(seen.Members)...)
	return response, nil
}

func replicaStatus(member cluster.MemberStatus, leaderID string) *slimcppb.ReplicaStatus {
	shown := &slimcppb.ReplicaStatus{
		ReplicaId: member.ReplicaID, Name: fsm.ReplicaName(member.ReplicaID), Address: member.Address,
		Role: roleOf(member, leaderID), Healthy: member.Healthy, Problem: member.Problem,
		AppliedIndex: member.Applied, Lag: member.Lag, Version: member.Version, Schema: member.Schema,
		Sessions: member.Sessions, Draining: member.Draining, Ready: &member.Ready, Ports: member.Ports, EncryptionKeys: member.EncryptionKeys,
		Snapshots: member.Snapshots, FirstCertificate: member.FirstCertificate,
	}
	if member.Problem != "" {
		shown.Reason = replicaReason(member).Enum()
	}
	if member.CertificateUnnamed {
		shown.CertificateUnnamed = new(true)
	}
	if member.LastContact >= 0 {
		shown.LastContactMs = new(member.LastContact.Milliseconds())
	}
	return shown
}

func roleOf(member cluster.MemberStatus, leaderID string) slimcppb.ReplicaRole {
	switch {
	case member.ReplicaID == leaderID:
		return slimcppb.ReplicaRole_REPLICA_ROLE_LEADER
	case member.Voter:
		return slimcppb.ReplicaRole_REPLICA_ROLE_VOTER
	case member.Demoted:
		return slimcppb.ReplicaRole_REPLICA_ROLE_DEMOTED
	}
	return slimcppb.ReplicaRole_REPLICA_ROLE_NON_VOTER
}

// needCluster refuses what a service without a cluster cannot answer.
func (s *Service) needCluster() error {
	if s.cluster == nil {
		return s.statusOf(fmt.Errorf("%w: this replica has none", cluster.ErrMembership))
	}
	return nil
}

// own makes a change that a replica makes for itself, and leaves one line about it
// in the log.
func (s *Service) own(ctx context.Context, action string, subject []any, change func(context.Context) error) error {
	if err := s.needCluster(); err != nil {
		return err
	}
	err := s.membershipStatus(change(ctx))
	s.auditOf(ctx, action, append([]any{"replica", s.cluster.ReplicaID()}, subject...), err)
	return err
}

// membershipStatus is statusOf for changes of the cluster: whatever was in the way,
// the operator is told.
func (s *Service) membershipStatus(err error) error {
	if err == nil {
		return nil
	}
	return s.statusOf(withKind(err, errChangeFailed))
}

// Init makes this replica the first member of a new cluster. On a member it does
// nothing.
func (s *Service) Init(ctx context.Context, _ *slimcppb.InitRequest) (*slimcppb.InitResponse, error) {
	var wasMember bool
	err := s.own(ctx, "init cluster", nil, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, initTimeout)
		defer cancel()
		wasMember = s.cluster.ClusterID() != ""
		return s.cluster.Init(ctx)
	})
	if err != nil {
		return nil, err
	}
	response := &slimcppb.InitResponse{ClusterId: s.cluster.ClusterID(), ReplicaId: s.cluster.ReplicaID()}
	// A replica that has joined by itself during the call does not lead.
	if !wasMember && s.cluster.Status(ctx).LeaderID == s.cluster.ReplicaID() {
		response.Created = new(true)
	}
	return response, nil
}

// Leave removes this replica from its cluster. The process ends soon after.
func (s *Service) Leave(ctx context.Context, _ *slimcppb.LeaveRequest) (*slimcppb.LeaveResponse, error) {
	err := s.own(ctx, "leave cluster", nil, func(ctx context.Context) error { return s.cluster.Leave(ctx) })
	if err != nil {
		return nil, err
	}
	return &slimcppb.LeaveResponse{ReplicaId: s.cluster.ReplicaID()}, nil
}

// Join makes this replica a member of a cluster and tells how far it is until it
// votes, or is a member that an operator keeps from voting.
func (s *Service) Join(request *slimcppb.JoinClusterRequest, stream grpc.ServerStreamingServer[slimcppb.JoinProgress]) error {
	address := request.GetAddress()
	err := s.own(stream.Context(), "join cluster", []any{"member", address}, func(ctx context.Context) error {
		if err := checkHostPort(address); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, joinAttempt)
		defer cancel()
		return s.cluster.Join(ctx, address)
	})
	if err != nil {
		return err
	}
	return s.followJoin(stream)
}

func checkHostPort(address string) error {
	host, port, err := net.SplitHostPort(address)
	if number, numberErr := strconv.ParseUint(port, 10, 16); err != nil || host == "" || len(host) > maxHostBytes || numberErr != nil || number == 0 {
		return argumentError("address %q: accepted is HOST:PORT of a member's cluster port", shown(address))
	}
	return nil
}

// followJoin tells a joiner's progress, each state once.
func (s *Service) followJoin(stream grpc.ServerStreamingServer[slimcppb.JoinProgress]) error {
	ticks := time.Tick(joinPollInterval)
	reported := ""
	for {
		progress := s.joinProgress(stream.Context())
		if progress.GetLine() != reported {
			reported = progress.GetLine()
			if err := stream.Send(progress); err != nil {
				return err
			}
		}
		if progress.GetDone() {
			return nil
		}
		select {
		case <-ticks:
		case <-stream.Context().Done():
			return s.statusOf(stream.Context().Err())
		}
	}
}

// joinLag is how many entries a member that joins may be behind the leader and count
// as up to date: while others write, it is always a few behind.
const joinLag = 100

// joinProgress says how far this replica is.
func (s *Service) joinProgress(ctx context.Context) *slimcppb.JoinProgress {
	seen := s.cluster.Status(ctx)
	progress := &slimcppb.JoinProgress{ReplicaId: seen.ReplicaID, ClusterId: seen.ClusterID}
	var own, leader *cluster.MemberStatus
	for i := range seen.Members {
		member := &seen.Members[i]
		if member.ReplicaID == seen.ReplicaID {
			own = member
		}
		if member.ReplicaID == seen.LeaderID {
			leader = member
		}
	}
	if own == nil {
		progress.Line = "added, replicating the log"
		return progress
	}
	progress.Role = roleOf(*own, seen.LeaderID)
	switch {
	case own.Voter:
		progress.Line, progress.Done = "votes", true
	case own.Demoted:
		progress.Line, progress.Done = "is a member without a vote: an operator keeps it so (cluster promote gives it one)", true
	case leader == nil:
		progress.Line = "is a member without a vote, waiting for a leader"
	case own.Applied+joinLag < leader.Applied:
		progress.Line = fmt.Sprintf("is a member without a vote, catching up: state at index %d of %d", own.Applied, leader.Applied)
	default:
		progress.Line = "is a member without a vote and up to date: it votes when it has been healthy for cluster.autopilot.stabilization_time"
		progress.VoteInMs = new(seen.StabilizationTime.Milliseconds())
	}
	return progress
}

// replicaReason is the reason of a member that is not healthy.
func replicaReason(member cluster.MemberStatus) slimcppb.Reason {
	switch {
	case member.BootID == "":
		return slimcppb.Reason_REASON_REPLICA_UNREACHABLE
	case member.Corruption != "":
		return slimcppb.Reason_REASON_REPLICA_CORRUPT
	case member.Draining:
		return slimcppb.Reason_REASON_REPLICA_STOPPING
	case member.DiskProblem != "":
		return slimcppb.Reason_REASON_REPLICA_DISK_FAILED
	}
	return slimcppb.Reason_REASON_REPLICA_UNHEALTHY
}
