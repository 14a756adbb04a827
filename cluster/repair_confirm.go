package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cluster/internal/health"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// repairPrefix begins the failure of a member whose repair is confirmed.
const repairPrefix = "it sets its files aside and joins again: "

// errNotYet means that a leader cannot confirm a repair now, but may later.
var errNotYet = errors.New("not yet")

// ConfirmRepair answers a replica that asks whether it may set its files aside. Only a leader's refusal
// has the code FailedPrecondition, or Aborted if it may pass.
func (s replicaService) ConfirmRepair(ctx context.Context, request *slimcppb.ConfirmRepairRequest) (*slimcppb.ConfirmRepairResponse, error) {
	lacks, err := s.membership.confirmRepair(ctx, request)
	text := fmt.Sprint(err)
	switch {
	case err == nil:
		return &slimcppb.ConfirmRepairResponse{ClusterId: s.dir.ClusterID(), Lacks: lacks}, nil
	case errors.Is(err, errNotYet):
		return nil, status.Error(codes.Aborted, text)
	case errors.Is(err, ErrMembership):
		return nil, status.Error(codes.FailedPrecondition, text)
	}
	return nil, status.Error(codes.Unavailable, text)
}

// confirmRepair runs on the leader. It succeeds if the caller may take the place of the member with its
// name, and the other voters have everything that was ever committed. lacks is not empty if they have
// forgotten what the caller has.
//
// A caller that has stopped takes no part in Raft. So the barrier commits on a majority without it, and
// each of those voters has every earlier entry.
func (m *membership) confirmRepair(ctx context.Context, request *slimcppb.ConfirmRepairRequest) (lacks string, err error) {
	if err := m.lockAsLeader(ctx); err != nil {
		return "", err
	}
	defer m.changeLock.unlock()
	old, err := m.memberToRepair(ctx, request)
	if err != nil {
		return "", err
	}
	if lack := lackOfRoom(request.FreeBytes, m.dir.RoomForCopy()); lack != "" {
		return "", refusef("there is no room for a second copy of its files: it %s", lack)
	}
	if err := m.poller.checkMajorityWithout(ctx, old.ReplicaID); err != nil {
		return "", fmt.Errorf("%w%.0w", err, errNotYet)
	}
	// Compare first, since the barrier lengthens the log. But only the barrier shows that this replica still leads.
	if lacks, err = m.dir.Lacks(request.GetWitness(), m.store.View().Generation()); err != nil {
		return "", err
	}
	if err := m.leader.barrier(ctx); err != nil {
		return "", err
	}
	if lacks != "" || request.GetCause() == "" {
		return lacks, nil
	}
	return "", m.recordRepair(ctx, old, peer.Shorten(request.GetCause()))
}

// memberToRepair returns the member whose files the caller has, or why the caller must not replace it.
func (m *membership) memberToRepair(ctx context.Context, request *slimcppb.ConfirmRepairRequest) (Member, error) {
	caller, view := request.GetCaller(), m.store.View()
	if err := peer.CheckNames(caller.GetReplicaId(), caller.GetAdvertise(), request.GetClusterId()); err != nil {
		return Member{}, refusef("%w", err)
	}
	old, stillRuns := m.raft.member(caller.GetReplicaId())
	if !stillRuns {
		old, _ = m.findPredecessor(caller.GetReplicaId(), caller.GetAdvertise())
	}
	record, known := view.Replica(old.ReplicaID)
	switch name := fsm.ReplicaName(caller.GetReplicaId()); {
	case CallerReplica(ctx) != caller.GetReplicaId():
		return old, refusef("%s asks for %s", CallerReplica(ctx), caller.GetReplicaId())
	case request.GetClusterId() != "" && request.GetClusterId() != m.dir.ClusterID():
		return old, refusef("its files are of cluster %s, and %s leads %s", request.GetClusterId(), m.raft.ownID, m.dir.ClusterID())
	case old.Address != caller.GetAdvertise() || old.ReplicaID == "":
		return old, refusef("no member named %s is at %s: it was removed, or is a copy; "+
			"after a recovery, start it with an empty data directory", name, caller.GetAdvertise())
	case !m.options.Peers.Autopilot.DeadServerCleanup:
		return old, refusef("autopilot.dead_server_cleanup is off")
	case known && record.Demoted:
		return old, refusef("an operator has demoted %s, and its successor would vote", name)
	case caller.GetSchema() < view.ActiveSchema():
		return old, refusef("it knows schema %d, and the cluster uses %d: upgrade it", caller.GetSchema(), view.ActiveSchema())
	}
	if !stillRuns { // A member that still runs may be unable to prove that it is one. It asks again when it has stopped.
		if err := m.validateJoin(ctx, caller); err != nil {
			return old, err
		}
	}
	switch status := m.poller.Poll(ctx, []Member{old})[0]; {
	case status.Contact == health.Answers && status.BootID != caller.GetBootId():
		return old, refusef("%s runs in another process, so this is a copy", old.ReplicaID)
	case status.Healthy:
		return old, fmt.Errorf("%s is healthy%.0w", old.ReplicaID, errNotYet)
	}
	return old, nil
}

// awaitsSuccessor reports whether a leader has confirmed a member's repair, and the member has not returned.
func awaitsSuccessor(view *fsm.View, id string) bool {
	record, ok := view.Replica(id)
	return ok && strings.HasPrefix(record.Failure, repairPrefix)
}

// recordRepair puts a repair and its cause into the events and the audit history, which outlast the bad disk.
// The members invite the successor by that record, so a replica that still runs must not stop without it.
func (m *membership) recordRepair(ctx context.Context, old Member, cause string) error {
	if awaitsSuccessor(m.store.View(), old.ReplicaID) {
		return nil // It asks again when it has stopped.
	}
	m.logger.Warn("confirmed that a replica may set its files aside and join again", "replica", old.ReplicaID, "cause", cause)
	return m.leader.proposeInCurrentTerm(ctx, &slimcppb.Command{
		Caller: &slimcppb.Caller{Identity: old.ReplicaID, Proof: "replica", Address: old.Address, Action: "repair replica", Subject: "replica=" + old.ReplicaID},
		Payload: &slimcppb.Command_MarkReplica{MarkReplica: &slimcppb.MarkReplica{
			ReplicaId: old.ReplicaID, Failure: repairPrefix + cause,
		}},
	})
}
