package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// removalTimeout is how long a leaving replica waits for the leader to remove it.
const removalTimeout = 10 * time.Second

// ErrLeft is the result of Run for a replica that an operator has asked to leave its cluster, and that has left.
var ErrLeft = errors.New("this replica has left its cluster")

// operatedReplica wraps the replica for the operators' API, so that Leave first moves this replica's
// nodes to other replicas, and RestoreSnapshot first saves the state that it replaces.
type operatedReplica struct {
	*cluster.Replica
	server *Server
}

// Leave removes this replica from its cluster permanently. It first moves its nodes to other replicas,
// as a shutdown does: the removal ends their sessions, so the leader would treat them as gone although
// they are connected. Before that it checks whether the removal would be refused. Once the nodes are
// being moved, it ignores the caller's cancellation.
func (m operatedReplica) Leave(ctx context.Context, from *slimcppb.Caller) error {
	s := m.server
	if s.settings.Cluster == nil || m.Err() != nil || !s.isMember() {
		return m.Replica.Leave(ctx, from)
	}
	if leading, _ := m.Leadership(); leading {
		_, err := m.TransferLeadership(ctx, "")
		if unknown, ok := errors.AsType[*cluster.UnknownOutcomeError](err); ok {
			return unknown.Cause // whatever comes of the transfer, the removal was not requested
		}
		if err != nil {
			return err
		}
	}
	if err := m.MayLeave(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout+removalTimeout)
	defer cancel()
	if err := s.Drain(ctx); err != nil {
		s.logger.Warn("leaving although nodes are still connected", "error", err)
	}
	s.isLeaving.Store(from != nil)
	if err := m.Replica.Leave(ctx, from); err != nil {
		s.isLeaving.Store(from != nil && errors.Is(err, cluster.ErrUnknownOutcome))
		return fmt.Errorf("%w (its nodes were sent elsewhere: repeat the command, or restart the replica to keep it)", err)
	}
	return nil
}
