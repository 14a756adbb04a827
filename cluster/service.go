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

// service answers the other replicas.
type service struct {
	slimcppb.UnimplementedReplicaServiceServer
	raft     consensus
	leader   *leader
	reads    *reads
	members  *membership
	gate     *raftnet.Gate
	dir      *datadir.Dir
	life     *lifetime
	describe func() *slimcppb.ReplicaDescription
}

func (s service) Propose(ctx context.Context, request *slimcppb.ProposeRequest) (*slimcppb.ProposeResponse, error) {
	s.leader.awaitOpen(ctx)
	return s.leader.proposer.Answer(ctx, request)
}

func (s service) ReadIndex(ctx context.Context, _ *slimcppb.ReadIndexRequest) (*slimcppb.ReadIndexResponse, error) {
	index, term, err := s.reads.readIndex(ctx)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &slimcppb.ReadIndexResponse{Index: index, Term: term}, nil
}

// Confirm never waits: not for the disk, nor for raft's main loop.
func (s service) Confirm(context.Context, *slimcppb.ConfirmRequest) (*slimcppb.ConfirmResponse, error) {
	return &slimcppb.ConfirmResponse{ReplicaId: s.raft.ownID, Term: s.raft.CurrentTerm()}, nil
}

func (s service) Describe(context.Context, *slimcppb.DescribeRequest) (*slimcppb.ReplicaDescription, error) {
	return s.describe(), nil
}

func (s service) Join(ctx context.Context, request *slimcppb.JoinRequest) (*slimcppb.JoinResponse, error) {
	s.sayAnswered(ctx)
	response, err := s.members.admitMember(ctx, request)
	if err != nil {
		return nil, membershipStatus(err)
	}
	return response, nil
}

func (s service) Pledge(ctx context.Context, request *slimcppb.BootstrapPromiseRequest) (*slimcppb.BootstrapPromiseResponse, error) {
	granted, reason := s.members.promise(ctx, request)
	return &slimcppb.BootstrapPromiseResponse{Granted: granted, Reason: reason}, nil
}

// Release removes the member that asks for it.
func (s service) Release(ctx context.Context, request *slimcppb.ReleaseRequest) (*slimcppb.ReleaseResponse, error) {
	s.sayAnswered(ctx)
	if caller := CallerReplica(ctx); caller != request.GetReplicaId() {
		return nil, membershipStatus(fmt.Errorf("%w: %s asks to remove %s", ErrMembership, caller, peer.Shorten(request.GetReplicaId())))
	}
	if err := s.members.remove(ctx, request.GetReplicaId()); err != nil {
		return nil, membershipStatus(err)
	}
	return &slimcppb.ReleaseResponse{}, nil
}

// Farewell handles a removal notice: it stops this replica. Older versions call it by this name.
func (s service) Farewell(_ context.Context, request *slimcppb.RemovalNoticeRequest) (*slimcppb.RemovalNoticeResponse, error) {
	if request.GetReplicaId() == s.raft.ownID {
		s.life.dismiss(fmt.Errorf("%w %s", ErrRemoved, s.dir.ClusterID()))
	}
	return &slimcppb.RemovalNoticeResponse{}, nil
}

// Distrust is told to a replica whose state differs from that of the majority, or which
// has lost entries. The latter it sees itself.
func (s service) Distrust(_ context.Context, request *slimcppb.CorruptionNoticeRequest) (*slimcppb.CorruptionNoticeResponse, error) {
	reason := peer.Shorten(cmp.Or(request.GetReason(), "the leader gave no reason"))
	if confirmed := request.GetConfirmedIndex(); confirmed == 0 {
		s.dir.Distrust(reason)
	} else if s.gate.LastIndex() < confirmed {
		s.dir.Fence(reason)
	}
	return &slimcppb.CorruptionNoticeResponse{}, nil
}
