package cluster

import (
	"context"
	"errors"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// leave asks the leader to remove this replica. The removal itself often breaks the request: the
// leader cuts the connections of a removed replica, and refuses its next call. So the outcome is
// also read from the replica's own end, which the news of its removal brings about.
func (m *membership) leave(ctx context.Context) error {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	defer context.AfterFunc(m.life.ctx, cancel)()
	var err error
	var open error // This is the error of a request whose outcome is not known.
	m.leaders.until(ctx, func() bool {
		if err = m.stepDown(ctx); err == nil {
			err = m.askRelease(ctx)
		}
		if errors.Is(err, ErrUnknownOutcome) {
			open = err
		}
		// A refusal says nothing about an earlier request, which may be its very cause.
		refused := open == nil && !errors.Is(err, ErrNoLeader) && !errors.Is(err, ErrNotLeader)
		return err == nil || refused
	})
	if errors.Is(m.life.err(), ErrRemoved) {
		return nil
	}
	return errs.StillOpen(open, err)
}

// stepDown hands over if this replica leads. Any successor will do, not only the one that was told to lead.
func (m *membership) stepDown(ctx context.Context) error {
	if leading, _ := m.leader.current(); !leading {
		return nil
	}
	if _, err := m.transfer(ctx, ""); err != nil && !m.toLeader.Elsewhere() {
		return err
	}
	return nil
}

func (m *membership) askRelease(ctx context.Context) error {
	return m.toLeader.Call(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		return callMember(ctx, conn, func(header grpc.CallOption) error {
			_, err := slimcppb.NewReplicaServiceClient(conn).Release(ctx, &slimcppb.ReleaseRequest{ReplicaId: m.raft.ownID}, header)
			return err
		})
	})
}
