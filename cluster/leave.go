package cluster

import (
	"context"
	"errors"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// leave requests the leader to remove this replica. The removal itself often breaks the request: the
// leader closes the connections of a removed replica, and refuses its next call. So leave also succeeds
// if this replica has stopped with ErrRemoved.
func (m *membership) leave(ctx context.Context, from *slimcppb.Caller) error {
	ctx, cancel := withDefaultDeadline(ctx)
	defer cancel()
	defer context.AfterFunc(m.life.ctx, cancel)()
	var err error
	var unknownOutcome error // the error of an earlier request whose outcome is not known
	m.leaderWatch.retryUntil(ctx, func() bool {
		if err = m.stepDown(ctx); err == nil {
			err = m.requestOwnRemoval(ctx, from)
		}
		if errors.Is(err, ErrUnknownOutcome) {
			unknownOutcome = err
		}
		// A refusal is final only if no earlier request has an unknown outcome, since that request may
		// have caused the refusal.
		refused := unknownOutcome == nil && !errors.Is(err, ErrNoLeader) && !errors.Is(err, ErrNotLeader)
		return err == nil || refused
	})
	if errors.Is(m.life.failure(), ErrRemoved) {
		return nil
	}
	return errs.PreferUnknownOutcome(unknownOutcome, err)
}

// stepDown transfers the leadership if this replica leads. It succeeds if any other replica leads
// afterwards, even if that is not the transfer's target.
func (m *membership) stepDown(ctx context.Context) error {
	if leading, _ := m.leader.leadingTerm(); !leading {
		return nil
	}
	_, err := m.transferLeadership(ctx, "")
	if err == nil || m.leaderClient.LeadsElsewhere() {
		return nil
	}
	if unknown, ok := errors.AsType[*UnknownOutcomeError](err); ok {
		return unknown.Cause // whatever comes of the transfer, the removal was not requested
	}
	return err
}

func (m *membership) requestOwnRemoval(ctx context.Context, from *slimcppb.Caller) error {
	request := &slimcppb.ReleaseRequest{ReplicaId: m.raft.ownID, Caller: from}
	return m.leaderClient.Call(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		return callMember(ctx, conn, func(header grpc.CallOption) error {
			_, err := slimcppb.NewReplicaServiceClient(conn).Release(ctx, request, header)
			return err
		})
	})
}
