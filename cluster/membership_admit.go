package cluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/rpcnet"
	"github.com/slim-cp/slim-cp/cluster/internal/trust"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/internal/text/shell"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// admitMember handles a Join request: the leader adds the replica, and any other member forwards the
// request to the leader.
func (m *membership) admitMember(ctx context.Context, request *slimcppb.JoinRequest) (*slimcppb.JoinResponse, error) {
	// Only the member itself may change its address, so the request must come on a member's connection.
	// It is not enough that the new address answers with a proof of membership, since an
	// unauthenticated client there could relay the handshake to the real member.
	if member, ok := m.raft.member(request.GetReplicaId()); ok && member.Address != request.GetAdvertise() && rpcnet.DisconnectNonMember(ctx, time.Second) {
		return nil, refusef("%w: only %s can change its address", peer.ErrUnproven, member.ReplicaID)
	}
	if leading, _ := m.leader.leadingTerm(); !leading {
		return m.forwardJoin(ctx, request)
	}
	if err := m.lockAsLeader(ctx); err != nil {
		return nil, err
	}
	defer m.changeLock.unlock()
	if err := m.validateJoin(ctx, request); err != nil {
		return nil, err
	}
	if err := m.addMember(ctx, request); err != nil {
		return nil, err
	}
	return &slimcppb.JoinResponse{ClusterId: m.dir.ClusterID(), LeaderId: m.raft.ownID}, nil
}

func (m *membership) forwardJoin(ctx context.Context, request *slimcppb.JoinRequest) (response *slimcppb.JoinResponse, err error) {
	conn, _, err := m.leaderClient.conn(false)
	if err != nil {
		return nil, err
	}
	if CallerReplica(ctx) != request.GetReplicaId() {
		return nil, fmt.Errorf("%w: a request to join was passed on twice", ErrNotLeader)
	}
	err = callMember(ctx, conn, func(header grpc.CallOption) (err error) {
		response, err = slimcppb.NewReplicaServiceClient(conn).Join(ctx, request, header)
		return err
	})
	return response, err
}

// validateJoin returns why a replica may not join, or nil if it may.
func (m *membership) validateJoin(ctx context.Context, request *slimcppb.JoinRequest) error {
	view, id := m.store.View(), request.GetReplicaId()
	if err := peer.CheckNames(request.GetBootId(), request.GetAdvertise(), request.GetVersion()); err != nil {
		return refusef("%w", err)
	}
	switch {
	case !replicaIDPattern.MatchString(id):
		return refusef("%.100q is not a replica id", id)
	case view.ReplicaRemoved(id):
		return refusef("%s was removed from cluster %s: set its data directory aside and let it join again", id, m.dir.ClusterID())
	case request.GetSchema() < view.ActiveSchema():
		return refusef("%s (version %s) knows schema %d, the cluster uses %d: upgrade it first",
			id, request.GetVersion(), request.GetSchema(), view.ActiveSchema())
	}
	present, known := m.raft.member(id)
	if known && present.Address != request.GetAdvertise() && m.trust.OtherProcessAt(ctx, present.Address, id, request.GetBootId()) {
		return fmt.Errorf("%w: %s", ErrDuplicate, trust.CopiedDirectoryMessage(id, request.GetAdvertise(), present.Address))
	}
	// A removed replica's name is blocked only if certificates are bound to names, since only then is a
	// name a credential.
	// Autopilot may be late in allowing the name after a replacement, and the successor may have failed by now.
	predecessor, replaces := m.findPredecessor(id, request.GetAdvertise())
	followsSuccessor := replaces && !predecessor.Voter
	if name := fsm.ReplicaName(id); !known && !followsSuccessor && m.options.Peers.Identity.Mode == IdentityRequire && view.NameDenied(name) {
		return refusef("a replica named %s was removed, and its certificate may still be valid: "+
			`run "%s" on a member, then join again`, name, shell.Command("slim-cp cluster allow %s", name))
	}
	if !known && len(m.raft.members()) >= maxReplicas && (!replaces || len(m.raft.members()) > maxReplicas) {
		return refusef("the cluster has %d replicas, at most %d are accepted", len(m.raft.members()), maxReplicas)
	}
	// The joiner's address may have belonged to another member. That is no obstacle: if the joiner
	// answers there, it has the address now.
	return m.checkReachable(ctx, request)
}

// checkReachable connects back to a joiner at its advertised address. An unreachable member would count
// towards the quorum and never answer (openziti/ziti#3841).
func (m *membership) checkReachable(ctx context.Context, request *slimcppb.JoinRequest) error {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	wanted := ""
	if _, known := m.raft.member(request.GetReplicaId()); known {
		wanted = request.GetReplicaId() // dial by id, so that only the member itself can change its address
	}
	conn, answer, err := m.trust.Port.DialReplica(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, wanted, []string{request.GetAdvertise()})
	if err != nil {
		return refusef("the leader %s cannot reach %s at %s, which it advertises: %w",
			m.raft.ownID, request.GetReplicaId(), request.GetAdvertise(), err)
	}
	_ = conn.Close()
	if answer.GetReplicaId() != request.GetReplicaId() || answer.GetBootId() != request.GetBootId() {
		return refusef("at %s, which %s advertises, runs %s",
			request.GetAdvertise(), request.GetReplicaId(), cmp.Or(answer.GetReplicaId(), "another program"))
	}
	return nil
}

// addMember adds a joiner as a non-voter, or updates the address of an existing member.
func (m *membership) addMember(ctx context.Context, request *slimcppb.JoinRequest) error {
	id, address := raft.ServerID(request.GetReplicaId()), m.raft.addressInRaft(request.GetReplicaId(), request.GetAdvertise())
	member, known := m.raft.member(request.GetReplicaId())
	if known && member.Address == request.GetAdvertise() {
		return nil
	}
	add := m.raft.AddNonvoter
	if known && member.Voter {
		add = m.raft.AddVoter
	}
	err := m.changeRaftConfig(ctx, "add "+request.GetReplicaId(), func() raft.IndexFuture { return add(id, address, 0, changeTimeout) })
	if err == nil {
		m.logger.Info("added a replica", "joined", request.GetReplicaId(), "address", request.GetAdvertise(), "known", known)
		m.closeFormerMemberConns()
	}
	return err
}

// updateLeaderAddress updates the leader's own address in Raft's configuration. That is needed when the
// replica has moved, or was a lone replica and has got a cluster section.
func (m *membership) updateLeaderAddress(ctx context.Context, _ uint64) {
	for {
		own, ok := m.raft.member(m.raft.ownID)
		if !ok || own.Address == m.options.Peers.Advertise {
			return
		}
		err := m.changeLock.lock(ctx)
		if err == nil {
			err = m.addMember(ctx, &slimcppb.JoinRequest{ReplicaId: m.raft.ownID, Advertise: m.options.Peers.Advertise})
			m.changeLock.unlock()
		}
		if err == nil {
			return
		}
		m.limitedLogger.Warn("could not save this replica's address", "advertise", m.options.Peers.Advertise, "error", err)
		if !sleep.For(ctx, membershipInterval) {
			return
		}
	}
}
