package cluster

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// HandOver has a stopping leader hand over to the member that is most up to date.
// It does nothing on a replica that does not lead or is the only voter. An error
// means that the others will have to elect somebody.
func (r *Replica) HandOver(ctx context.Context) error {
	if leading, _ := r.leader.current(); !leading || len(r.raft.voters()) < 2 {
		return nil
	}
	_, err := r.TransferLeadership(ctx, "")
	return err
}

// QuorumRemains reports whether most of the other voters answer and are not shutting
// down. If not, there will be no leader to tell that this one goes.
func (r *Replica) QuorumRemains(ctx context.Context) bool {
	voters, remaining := 0, 0
	for _, status := range r.survey.all(ctx) {
		if !status.Voter {
			continue
		}
		voters++
		if status.ReplicaID != r.ReplicaID() && status.BootID != "" && !status.Draining {
			remaining++
		}
	}
	return remaining > (voters-1)/2
}

// LeaderElsewhere reports whether this replica, which knows no leader, can reach a
// member that has one (protocol D4).
func (r *Replica) LeaderElsewhere(ctx context.Context) bool {
	if r.raft.leaderID() != "" {
		return false
	}
	for _, status := range r.survey.all(ctx) {
		if status.ReplicaID != r.ReplicaID() && status.Healthy {
			return true
		}
	}
	return false
}

// Leave has the leader remove this replica from its cluster, for good. A leader
// hands over first.
func (r *Replica) Leave(ctx context.Context) error {
	if r.network == nil {
		return fmt.Errorf("%w: this replica has no cluster section", ErrMembership)
	}
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	if leading, _ := r.leader.current(); leading {
		if _, err := r.TransferLeadership(ctx, ""); err != nil {
			return err
		}
	}
	var open error // of a request whose outcome is not known; it may be repeated
	for {
		changed := r.leaders.watch()
		err := r.askRelease(ctx)
		if errors.Is(r.life.err(), ErrRemoved) {
			return nil // it was told before the answer came
		}
		if errors.Is(err, ErrUnknownOutcome) {
			open = err
		}
		again := errors.Is(err, ErrNoLeader) || errors.Is(err, ErrNotLeader) || errors.Is(err, ErrUnknownOutcome)
		if !again || !r.leaders.waitChange(ctx, changed) {
			return errs.StillOpen(open, err)
		}
	}
}

func (r *Replica) askRelease(ctx context.Context) error {
	conn, err := r.toLeader.conn()
	if err != nil {
		return err
	}
	return callMember(ctx, conn, func(header grpc.CallOption) error {
		_, err := slimcppb.NewReplicaServiceClient(conn).Release(ctx, &slimcppb.ReleaseRequest{ReplicaId: r.ReplicaID()}, header)
		return err
	})
}

// Release removes the member that asks for it.
func (s service) Release(ctx context.Context, request *slimcppb.ReleaseRequest) (*slimcppb.ReleaseResponse, error) {
	s.sayAnswered(ctx)
	if caller := CallerReplica(ctx); caller != request.GetReplicaId() {
		return nil, membershipStatus(fmt.Errorf("%w: %s asks to remove %s", ErrMembership, caller, peer.Shorten(request.GetReplicaId())))
	}
	if err := s.Remove(ctx, request.GetReplicaId()); err != nil {
		return nil, membershipStatus(err)
	}
	return &slimcppb.ReleaseResponse{}, nil
}
