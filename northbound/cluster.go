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
	"github.com/slim-cp/slim-cp/northbound/rows"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Cluster gives access to the cluster that a replica is part of. cluster.Replica implements it.
type Cluster interface {
	Leader
	Membership
	Snapshots
}

// Membership reports and changes which replicas are members of the cluster.
type Membership interface {
	ClusterID() string
	Members() []cluster.Member
	// Status queries every member for its health.
	Status(ctx context.Context) cluster.Status

	// Init, Join and Leave change this replica's own membership. Each is safe to retry. Leave has the
	// leader add from to the audit list, unless it is nil.
	Init(ctx context.Context) error
	Join(ctx context.Context, address string) error
	Leave(ctx context.Context, from *slimcppb.Caller) error

	// The following methods must be called on the leader. Each is safe to retry.
	Remove(ctx context.Context, nameOrID string) error
	Promote(ctx context.Context, nameOrID string) error
	Demote(ctx context.Context, nameOrID string) error
	TransferLeadership(ctx context.Context, nameOrID string) (to string, err error)
	FinalizeUpgrade(ctx context.Context) (schema uint32, err error)
}

const (
	// initTimeout bounds Init, which waits until the new cluster has a leader.
	initTimeout = 12 * time.Second
	// joinRequestTimeout bounds the request to be added as a member. The progress reports that follow
	// last as long as the caller waits.
	joinRequestTimeout = 15 * time.Second
	// maxHostBytes bounds the host of an address: no DNS name is longer.
	maxHostBytes = 253
	// joinPollInterval is how often a joining replica polls its own progress.
	joinPollInterval = 250 * time.Millisecond
)

// ClusterStatus returns the health of the cluster, as this replica sees it. It needs no leader.
func (s *Service) ClusterStatus(ctx context.Context, _ *slimcppb.ClusterStatusRequest) (*slimcppb.ClusterStatusResponse, error) {
	if err := s.requireCluster(); err != nil {
		return nil, err
	}
	seen := s.cluster.Status(ctx)
	response := &slimcppb.ClusterStatusResponse{
		ClusterId: seen.ClusterID, ReplicaId: seen.ReplicaID, LeaderId: seen.LeaderID, Term: seen.Term,
		Generation: seen.Generation, Index: seen.Index, Schema: seen.Schema,
		FailureTolerance: uint32(seen.FailureTolerance), LeaderWorks: seen.LeaderWorks,
		QuorumLost: seen.QuorumLost, Waiting: nilIfZero(seen.Waiting),
	}
	for _, member := range seen.Members {
		response.Replicas = append(response.Replicas, replicaStatus(member, seen.LeaderID))
	}
	s.addClusterFindings(response, seen)
	return response, nil
}

func replicaStatus(member cluster.MemberStatus, leaderID string) *slimcppb.ReplicaStatus {
	shown := &slimcppb.ReplicaStatus{
		ReplicaId: member.ReplicaID, Name: fsm.ReplicaName(member.ReplicaID), Address: member.Address,
		Role: raftRoleOf(member, leaderID), Contact: member.Contact, Healthy: member.Healthy, Problem: member.Problem,
		AppliedIndex: member.Applied, Lag: member.Lag, Version: member.Version, Schema: member.Schema,
		Sessions: member.Sessions, Draining: member.Draining, Ready: &member.Ready, Ports: member.Ports, EncryptionKeys: member.EncryptionKeys,
		Snapshots: member.Snapshots, FirstCertificate: member.FirstCertificate,
	}
	shown.Health = rows.Health(shown)
	if member.Problem != "" {
		shown.Reason = member.Reason.Enum()
	}
	if member.CertificateUnnamed {
		shown.CertificateUnnamed = new(true)
	}
	if member.LastContact >= 0 {
		shown.LastContactMs = new(member.LastContact.Milliseconds())
	}
	return shown
}

func raftRoleOf(member cluster.MemberStatus, leaderID string) slimcppb.ReplicaRole {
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

// requireCluster returns an error if the service has no cluster.
func (s *Service) requireCluster() error {
	if s.cluster == nil {
		return s.grpcStatusOf(errorWithText(cluster.ErrMembership, "this replica has no cluster section"))
	}
	return nil
}

// changeOwnMembership runs a change of this replica's own membership, and writes an audit line for it.
func (s *Service) changeOwnMembership(ctx context.Context, action string, subject []any, change func(context.Context) error) error {
	if err := s.requireCluster(); err != nil {
		return err
	}
	err := s.membershipErrorStatus(change(ctx))
	s.logAndStoreAudit(ctx, action, append([]any{"replica", s.cluster.ReplicaID()}, subject...), err)
	return err
}

// membershipErrorStatus turns the error of a membership change into a gRPC status. Unlike grpcStatusOf it
// never hides the text as "internal error", so that the operator learns the cause.
func (s *Service) membershipErrorStatus(err error) error {
	if err == nil {
		return nil
	}
	return s.grpcStatusOf(withErrorKind(err, errChangeFailed))
}

// Init makes this replica the first member of a new cluster. On a member it does
// nothing.
func (s *Service) Init(ctx context.Context, _ *slimcppb.InitRequest) (*slimcppb.InitResponse, error) {
	var wasMember bool
	err := s.changeOwnMembership(ctx, "init cluster", nil, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, initTimeout)
		defer cancel()
		wasMember = s.cluster.ClusterID() != ""
		return s.cluster.Init(ctx)
	})
	if err != nil {
		return nil, err
	}
	response := &slimcppb.InitResponse{ClusterId: s.cluster.ClusterID(), ReplicaId: s.cluster.ReplicaID()}
	// Created is set only if this call made the cluster. The replica may instead have joined another
	// cluster automatically during the call, but then it is not the leader.
	if !wasMember && s.cluster.Status(ctx).LeaderID == s.cluster.ReplicaID() {
		response.Created = new(true)
	}
	reportChanged(ctx, !wasMember)
	return response, nil
}

// Leave removes this replica from its cluster. The process ends soon after.
func (s *Service) Leave(ctx context.Context, _ *slimcppb.LeaveRequest) (*slimcppb.LeaveResponse, error) {
	if err := s.requireCluster(); err != nil {
		return nil, err
	}
	const action = "leave cluster"
	subject := []any{"replica", s.cluster.ReplicaID()}
	err := s.membershipErrorStatus(s.cluster.Leave(ctx, callerForAuditLog(ctx, action, subject)))
	if s.logAuditOfCall(ctx, action, subject, err); err != nil {
		return nil, err
	}
	reportChanged(ctx, true) // A replica that has left answers no more.
	return &slimcppb.LeaveResponse{ReplicaId: s.cluster.ReplicaID()}, nil
}

// Join makes this replica a member of a cluster. It streams the progress until the replica is a voter,
// or is a member that an operator has demoted.
func (s *Service) Join(request *slimcppb.JoinClusterRequest, stream grpc.ServerStreamingServer[slimcppb.JoinProgress]) error {
	address := request.GetAddress()
	err := s.changeOwnMembership(stream.Context(), "join cluster", []any{"member", address}, func(ctx context.Context) error {
		if err := checkHostPort(address); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, joinRequestTimeout)
		defer cancel()
		reportChanged(ctx, s.cluster.ClusterID() == "")
		return s.cluster.Join(ctx, address)
	})
	if err != nil {
		return err
	}
	return s.streamJoinProgress(stream)
}

func checkHostPort(address string) error {
	host, port, err := net.SplitHostPort(address)
	if number, numberErr := strconv.ParseUint(port, 10, 16); err != nil || host == "" || len(host) > maxHostBytes || numberErr != nil || number == 0 {
		return argumentError("address %q: accepted is HOST:PORT of a member's cluster port", shortenValue(address))
	}
	return nil
}

// streamJoinProgress sends each change of a joining replica's progress, until the join is done.
func (s *Service) streamJoinProgress(stream grpc.ServerStreamingServer[slimcppb.JoinProgress]) error {
	ticks := time.Tick(joinPollInterval)
	reported := ""
	for {
		progress, err := s.joinProgress(stream.Context())
		if err != nil {
			return s.membershipErrorStatus(err)
		}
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
			return s.grpcStatusOf(stream.Context().Err())
		}
	}
}

// maxJoinLag is how many log entries a joining member may be behind the leader and still count as up to
// date. While others write, it is always a few behind.
const maxJoinLag = 100

// joinProgress returns how far this replica's join has got, or why it will never vote.
func (s *Service) joinProgress(ctx context.Context) (*slimcppb.JoinProgress, error) {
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
		return progress, nil
	}
	progress.Role = raftRoleOf(*own, seen.LeaderID)
	switch {
	case own.Corruption != "" || own.DiskProblem != "":
		return nil, errorWithText(cluster.ErrMembership, "%s is a member, but takes no part: %s", own.ReplicaID, own.Problem)
	case own.Voter && seen.LeaderWorks:
		progress.Line, progress.Done = "votes", true
	case own.Voter:
		progress.Line = "has a vote, waiting to catch up with a leader"
	case own.Demoted:
		progress.Line, progress.Done = "is a member without a vote: an operator keeps it so (cluster promote gives it one)", true
	case leader == nil:
		progress.Line = "is a member without a vote, waiting for a leader"
	case own.Applied+maxJoinLag < leader.Applied:
		progress.Line = fmt.Sprintf("is a member without a vote, catching up: state at index %d of %d", own.Applied, leader.Applied)
	default:
		progress.Line = "is a member without a vote and up to date: it votes when it has been healthy for cluster.autopilot.stabilization_time"
		progress.VoteInMs = new(seen.StabilizationTime.Milliseconds())
	}
	return progress, nil
}
