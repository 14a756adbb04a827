package cluster

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/cluster/peer"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// replicaService implements the gRPC ReplicaService, which the other replicas call.
type replicaService struct {
	slimcppb.UnimplementedReplicaServiceServer
	raft       consensus
	leader     *leader
	reader     *linearizableReader
	membership *membership
	gate       *raftnet.Gate
	dir        *datadir.Dir
	life       *lifetime
	describe   func() *slimcppb.ReplicaDescription
	// doubtVoters has this replica dial the voters that a caller misses.
	doubtVoters func(ids []string)
}

func (s replicaService) Propose(ctx context.Context, request *slimcppb.ProposeRequest) (*slimcppb.ProposeResponse, error) {
	s.leader.awaitLeadershipStart(ctx)
	return s.leader.proposer.HandleForwarded(ctx, request)
}

func (s replicaService) ReadIndex(ctx context.Context, _ *slimcppb.ReadIndexRequest) (*slimcppb.ReadIndexResponse, error) {
	index, term, err := s.reader.readIndex(ctx)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &slimcppb.ReadIndexResponse{Index: index, Term: term}, nil
}

// Confirm returns this replica's id and term, with which a leader verifies that it still leads before a
// read. It never waits for the disk or for Raft's main loop.
func (s replicaService) Confirm(context.Context, *slimcppb.ConfirmRequest) (*slimcppb.ConfirmResponse, error) {
	return &slimcppb.ConfirmResponse{ReplicaId: s.raft.ownID, Term: s.raft.CurrentTerm()}, nil
}

func (s replicaService) Describe(_ context.Context, request *slimcppb.DescribeRequest) (*slimcppb.ReplicaDescription, error) {
	s.doubtVoters(request.GetMissedReplicaIds())
	description := s.describe()
	if request.GetWithRoom() {
		description.FreeBytes = s.dir.FreeBytes()
	}
	return description, nil
}

func (s replicaService) Join(ctx context.Context, request *slimcppb.JoinRequest) (*slimcppb.JoinResponse, error) {
	s.setAnsweredHeader(ctx)
	response, err := s.membership.admitMember(ctx, request)
	if err != nil {
		return nil, membershipErrorToStatus(err)
	}
	return response, nil
}

func (s replicaService) Pledge(ctx context.Context, request *slimcppb.BootstrapPromiseRequest) (*slimcppb.BootstrapPromiseResponse, error) {
	granted, reason := s.membership.grantBootstrapPromise(ctx, request)
	return &slimcppb.BootstrapPromiseResponse{Granted: granted, Reason: reason}, nil
}

// Release removes the calling member from the cluster, at its own request.
func (s replicaService) Release(ctx context.Context, request *slimcppb.ReleaseRequest) (*slimcppb.ReleaseResponse, error) {
	s.setAnsweredHeader(ctx)
	if caller := CallerReplica(ctx); caller != request.GetReplicaId() {
		return nil, membershipErrorToStatus(refusef("%s asks to remove %s", caller, peer.Shorten(request.GetReplicaId())))
	}
	// The removal often breaks the request. It must end all the same, and be added to the audit list.
	ctx, cancel := withDefaultDeadline(context.WithoutCancel(ctx))
	defer cancel()
	if err := s.membership.remove(ctx, request.GetReplicaId()); err != nil {
		return nil, membershipErrorToStatus(err)
	}
	if request.GetCaller() != nil {
		s.auditDeparture(ctx, request)
	}
	return &slimcppb.ReleaseResponse{}, nil
}

// auditDeparture adds to the audit list who has made a replica leave. That replica may stop before it
// has the answer, and may repeat its request.
func (s replicaService) auditDeparture(ctx context.Context, request *slimcppb.ReleaseRequest) {
	if err := s.leader.proposeInCurrentTerm(ctx, &slimcppb.Command{
		RequestId: "leave " + request.GetReplicaId(), Caller: request.GetCaller(), Payload: &slimcppb.Command_Note{Note: &slimcppb.Note{}},
	}); err != nil {
		s.life.logger.Info("change is not in the history", "action", request.GetCaller().GetAction(), "error", err)
	}
}

// Farewell stops this replica when the leader notifies it that it was removed. The method keeps its
// name because older versions call it.
func (s replicaService) Farewell(_ context.Context, request *slimcppb.RemovalNoticeRequest) (*slimcppb.RemovalNoticeResponse, error) {
	if request.GetReplicaId() == s.raft.ownID {
		s.life.recordRemovalAndFail(fmt.Errorf("%w %s", ErrRemoved, s.dir.ClusterID()))
	}
	return &slimcppb.RemovalNoticeResponse{}, nil
}

// Distrust handles the leader's notice that this replica's state differs from the majority's, or that
// its log has lost entries. In the first case the replica stops serving its state. In the second it
// fences itself, but only if its own log confirms the loss.
func (s replicaService) Distrust(_ context.Context, request *slimcppb.CorruptionNoticeRequest) (*slimcppb.CorruptionNoticeResponse, error) {
	reason := peer.Shorten(cmp.Or(request.GetReason(), "the leader gave no reason"))
	if confirmed := request.GetConfirmedIndex(); confirmed == 0 {
		s.dir.MarkCorrupt(reason)
	} else if s.gate.LastIndex() < confirmed {
		s.dir.Fence(reason)
	}
	return &slimcppb.CorruptionNoticeResponse{}, nil
}
