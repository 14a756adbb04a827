package northbound

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxReplicaBytes bounds what may be the name of a replica, of at most 63 bytes, or
// its id, which is longer by nine. Ids of later versions may be longer.
const maxReplicaBytes = 253

// RemoveReplica removes a member for good. A leader that is to go hands over
// first.
func (s *Service) RemoveReplica(ctx context.Context, request *slimcppb.RemoveReplicaRequest) (*slimcppb.RemoveReplicaResponse, error) {
	if err := s.makeFollower(ctx, request.GetReplica()); err != nil {
		return nil, err
	}
	response, err := changeAtLeader(ctx, s, "remove replica", []any{"replica", request.GetReplica()},
		slimcppb.ClusterService_RemoveReplica_FullMethodName, request,
		func(ctx context.Context) (*slimcppb.RemoveReplicaResponse, error) {
			return &slimcppb.RemoveReplicaResponse{}, s.membershipStatus(s.cluster.Remove(ctx, request.GetReplica()))
		})
	// The removal of this very replica cuts off the leader's answer. Leave finds out what became of it.
	if status.Code(err) == codes.Aborted && !fromReplica(ctx) && request.GetReplica() == s.cluster.ReplicaID() {
		if _, failed := s.Leave(ctx, &slimcppb.LeaveRequest{}); failed == nil {
			return &slimcppb.RemoveReplicaResponse{}, nil
		}
	}
	return response, err
}

// AllowReplica lets a new replica join under the name of a removed one.
func (s *Service) AllowReplica(ctx context.Context, request *slimcppb.AllowReplicaRequest) (*slimcppb.AllowReplicaResponse, error) {
	name := request.GetName()
	_, err := s.mutate(ctx, mutation{
		action: "allow replica", subject: []any{"name", name}, refused: checkLength("name", name),
		judge: func(view *fsm.View) error {
			if view.ActiveSchema() < fsm.SecuritySchema {
				return errUnchanged // no name is denied yet
			}
			return nil
		},
		command: &slimcppb.Command{
			Schema: fsm.SecuritySchema, Payload: &slimcppb.Command_AllowReplica{AllowReplica: &slimcppb.AllowReplica{Name: name}},
		},
		texts: map[error]string{fsm.ErrInvalid: fmt.Sprintf("no replica named %q was removed", shown(name))},
	})
	return &slimcppb.AllowReplicaResponse{}, err
}

// makeFollower checks the name of a member, and has that member hand over if it leads.
func (s *Service) makeFollower(ctx context.Context, nameOrID string) error {
	err := s.checkReplica(nameOrID)
	if err == nil && !fromReplica(ctx) && s.isLeader(nameOrID) {
		_, err = s.TransferLeadership(ctx, &slimcppb.TransferLeadershipRequest{})
	}
	return err
}

// isLeader reports whether the one member of that name or id leads.
func (s *Service) isLeader(nameOrID string) bool {
	leading, _ := s.cluster.Leadership()
	leaderID := s.cluster.ReplicaID()
	if !leading {
		var err error
		if _, leaderID, err = s.cluster.LeaderConn(false); err != nil {
			return false
		}
	}
	named := 0
	for _, member := range s.cluster.Members() {
		if member.ReplicaID == nameOrID {
			return nameOrID == leaderID
		}
		if fsm.ReplicaName(member.ReplicaID) == nameOrID {
			named++
		}
	}
	return named == 1 && fsm.ReplicaName(leaderID) == nameOrID
}

// PromoteReplica gives a member a vote.
func (s *Service) PromoteReplica(ctx context.Context, request *slimcppb.PromoteReplicaRequest) (*slimcppb.PromoteReplicaResponse, error) {
	if err := s.checkReplica(request.GetReplica()); err != nil {
		return nil, err
	}
	return changeAtLeader(ctx, s, "promote replica", []any{"replica", request.GetReplica()},
		slimcppb.ClusterService_PromoteReplica_FullMethodName, request,
		func(ctx context.Context) (*slimcppb.PromoteReplicaResponse, error) {
			return &slimcppb.PromoteReplicaResponse{}, s.membershipStatus(s.cluster.Promote(ctx, request.GetReplica()))
		})
}

// DemoteReplica takes the vote of a member. A leader hands over first.
func (s *Service) DemoteReplica(ctx context.Context, request *slimcppb.DemoteReplicaRequest) (*slimcppb.DemoteReplicaResponse, error) {
	if err := s.makeFollower(ctx, request.GetReplica()); err != nil {
		return nil, err
	}
	return changeAtLeader(ctx, s, "demote replica", []any{"replica", request.GetReplica()},
		slimcppb.ClusterService_DemoteReplica_FullMethodName, request,
		func(ctx context.Context) (*slimcppb.DemoteReplicaResponse, error) {
			return &slimcppb.DemoteReplicaResponse{}, s.membershipStatus(s.cluster.Demote(ctx, request.GetReplica()))
		})
}

// TransferLeadership has another member lead.
func (s *Service) TransferLeadership(ctx context.Context, request *slimcppb.TransferLeadershipRequest) (*slimcppb.TransferLeadershipResponse, error) {
	if err := s.needCluster(); err != nil {
		return nil, err
	}
	if err := s.checkReplicaLength(request.GetTo()); err != nil {
		return nil, err
	}
	return changeAtLeader(ctx, s, "transfer leadership", []any{"to", request.GetTo()},
		slimcppb.ClusterService_TransferLeadership_FullMethodName, request,
		func(ctx context.Context) (*slimcppb.TransferLeadershipResponse, error) {
			leader, err := s.cluster.TransferLeadership(ctx, request.GetTo())
			return &slimcppb.TransferLeadershipResponse{LeaderId: leader}, s.membershipStatus(err)
		})
}

// FinalizeUpgrade lets the cluster use the newest schema that all members know
// (protocol X5).
func (s *Service) FinalizeUpgrade(ctx context.Context, request *slimcppb.FinalizeUpgradeRequest) (*slimcppb.FinalizeUpgradeResponse, error) {
	if err := s.needCluster(); err != nil {
		return nil, err
	}
	return changeAtLeader(ctx, s, "finalize upgrade", nil,
		slimcppb.ClusterService_FinalizeUpgrade_FullMethodName, request,
		func(ctx context.Context) (*slimcppb.FinalizeUpgradeResponse, error) {
			schema, err := s.cluster.FinalizeUpgrade(ctx)
			return &slimcppb.FinalizeUpgradeResponse{Schema: schema}, s.membershipStatus(err)
		})
}

func (s *Service) checkReplica(nameOrID string) error {
	if err := s.needCluster(); err != nil {
		return err
	}
	if nameOrID == "" {
		return s.statusOf(argumentError("replica must not be empty: accepted is the name or the id of a member"))
	}
	return s.checkReplicaLength(nameOrID)
}

func (s *Service) checkReplicaLength(nameOrID string) error {
	if len(nameOrID) > maxReplicaBytes {
		return s.statusOf(argumentError("replica %q: accepted is the name or the id of a member, which have at most %d bytes",
			shown(nameOrID), maxReplicaBytes))
	}
	return nil
}
