package cluster

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// service answers the other replicas.
type service struct {
	slimcppb.UnimplementedReplicaServiceServer
	*Replica
}

func (s service) Propose(ctx context.Context, request *slimcppb.ProposeRequest) (*slimcppb.ProposeResponse, error) {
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
	return &slimcppb.ConfirmResponse{ReplicaId: s.ReplicaID(), Term: s.raft.CurrentTerm()}, nil
}

func (s service) Describe(context.Context, *slimcppb.DescribeRequest) (*slimcppb.ReplicaDescription, error) {
	return s.describe(), nil
}

func (s service) Join(ctx context.Context, request *slimcppb.JoinRequest) (*slimcppb.JoinResponse, error) {
	response, err := s.admitMember(ctx, request)
	if err != nil {
		return nil, membershipStatus(err)
	}
	return response, nil
}

func (s service) Pledge(ctx context.Context, request *slimcppb.BootstrapPromiseRequest) (*slimcppb.BootstrapPromiseResponse, error) {
	granted, reason := s.promise(ctx, request)
	return &slimcppb.BootstrapPromiseResponse{Granted: granted, Reason: reason}, nil
}

// membershipErrors maps the errors of membership changes to the wire. The first
// match counts.
var membershipErrors = []struct {
	err  error
	code codes.Code
}{
	{ErrDuplicate, codes.AlreadyExists},
	{ErrMembership, codes.FailedPrecondition},
	{ErrUnknownReplica, codes.NotFound},
	{ErrUnknownOutcome, codes.Aborted},
	{ErrNoLeader, codes.Unavailable},
	{ErrNotLeader, codes.Unavailable},
	{ErrShutdown, codes.Unavailable},
	{context.DeadlineExceeded, codes.DeadlineExceeded},
	{context.Canceled, codes.Canceled},
}

func membershipStatus(err error) error {
	for _, known := range membershipErrors {
		if errors.Is(err, known.err) {
			return status.Error(known.code, err.Error())
		}
	}
	return status.Error(codes.Internal, err.Error())
}
