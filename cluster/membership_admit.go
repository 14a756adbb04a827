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
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// admitMember takes a replica in, or passes its request on to the leader.
func (m *membership) admitMember(ctx context.Context, request *slimcppb.JoinRequest) (*slimcppb.JoinResponse, error) {
	// A proof at the new address is not enough: a stranger may forward it to the member.
	if member, ok := m.raft.member(request.GetReplicaId()); ok && member.Address != request.GetAdvertise() && rpcnet.DisconnectNonMember(ctx, time.Second) {
		return nil, fmt.Errorf("%w: %w: only %s can change its address", ErrMembership, peer.ErrUnproven, member.ReplicaID)
	}
	if leading, _ := m.leader.current(); !leading {
		return m.passJoinOn(ctx, request)
	}
	if err := m.changes.lock(ctx); err != nil {
		return nil, err
	}
	defer m.changes.unlock()
	if err := m.acceptable(ctx, request); err != nil {
		return nil, err
	}
	if err := m.addMember(ctx, request); err != nil {
		return nil, err
	}
	return &slimcppb.JoinResponse{ClusterId: m.dir.ClusterID(), LeaderId: m.raft.ownID}, nil
}

func (m *membership) passJoinOn(ctx context.Context, request *slimcppb.JoinRequest) (response *slimcppb.JoinResponse, err error) {
	conn, _, err := m.toLeader.conn(false)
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

// acceptable says why a replica cannot be taken in.
func (m *membership) acceptable(ctx context.Context, request *slimcppb.JoinRequest) error {
	view, id := m.store.View(), request.GetReplicaId()
	if err := peer.CheckNames(request.GetBootId(), request.GetAdvertise(), request.GetVersion()); err != nil {
		return fmt.Errorf("%w: %w", ErrMembership, err)
	}
	switch {
	case !replicaID.MatchString(id):
		return fmt.Errorf("%w: %.100q is not a replica id", ErrMembership, id)
	case view.ReplicaRemoved(id):
		return fmt.Errorf("%w: %s was removed from cluster %s: set its data directory aside and let it join anew", ErrMembership, id, m.dir.ClusterID())
	case request.GetSchema() < view.ActiveSchema():
		return fmt.Errorf("%w: %s (version %s) knows schema %d, the cluster uses %d: upgrade it first",
			ErrMembership, id, request.GetVersion(), request.GetSchema(), view.ActiveSchema())
	}
	present, known := m.raft.member(id)
	if known && present.Address != request.GetAdvertise() && m.trust.LivesAt(ctx, present.Address, id, request.GetBootId()) {
		return fmt.Errorf("%w: %s", ErrDuplicate, trust.CopiedDirectory(id, request.GetAdvertise(), present.Address))
	}
	// Only where certificates bind names does a name stand for a credential.
	if name := fsm.ReplicaName(id); !known && m.options.Peers.Identity.Mode == IdentityRequire && view.NameDenied(name) {
		return fmt.Errorf("%w: a replica named %s was removed, and its certificate may still be valid: run \"slim-cp cluster allow %s\" on a member, then join again",
			ErrMembership, name, name)
	}
	if _, replaces := m.rival(id, request.GetAdvertise()); !known && len(m.raft.members()) >= maxReplicas && (!replaces || len(m.raft.members()) > maxReplicas) {
		return fmt.Errorf("%w: the cluster has %d replicas, at most %d are accepted", ErrMembership, len(m.raft.members()), maxReplicas)
	}
	// Another member may have had the address: that this one answers there is proof.
	return m.provesReachable(ctx, request)
}

// provesReachable connects back to a joiner: one that cannot be reached would
// count for the quorum and never answer (openziti/ziti#3841).
func (m *membership) provesReachable(ctx context.Context, request *slimcppb.JoinRequest) error {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	wanted := ""
	if _, known := m.raft.member(request.GetReplicaId()); known {
		wanted = request.GetReplicaId() // only the member itself can change its address
	}
	conn, answer, err := m.trust.Port.DialReplica(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, wanted, []string{request.GetAdvertise()})
	if err != nil {
		return fmt.Errorf("%w: the leader %s cannot reach %s at %s, which it advertises: %w",
			ErrMembership, m.raft.ownID, request.GetReplicaId(), request.GetAdvertise(), err)
	}
	_ = conn.Close()
	if answer.GetReplicaId() != request.GetReplicaId() || answer.GetBootId() != request.GetBootId() {
		return fmt.Errorf("%w: at %s, which %s advertises, runs %s", ErrMembership,
			request.GetAdvertise(), request.GetReplicaId(), cmp.Or(answer.GetReplicaId(), "another program"))
	}
	return nil
}

// addMember adds a joiner without a vote, or notes the new address of a member.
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
	err := m.change(ctx, "add "+request.GetReplicaId(), func() raft.IndexFuture { return add(id, address, 0, changeTimeout) })
	if err == nil {
		m.logger.Info("added a replica", "joined", request.GetReplicaId(), "address", request.GetAdvertise(), "known", known)
		m.changed()
	}
	return err
}

// keepAddress has a leader note its own address: that of a lone replica that got
// a cluster section, or of one that moved.
func (m *membership) keepAddress(ctx context.Context, _ uint64) {
	for {
		own, ok := m.raft.member(m.raft.ownID)
		if !ok || own.Address == m.options.Peers.Advertise {
			return
		}
		err := m.changes.lock(ctx)
		if err == nil {
			err = m.addMember(ctx, &slimcppb.JoinRequest{ReplicaId: m.raft.ownID, Advertise: m.options.Peers.Advertise})
			m.changes.unlock()
		}
		if err == nil {
			return
		}
		m.repeated.Warn("could not save this replica's address", "advertise", m.options.Peers.Advertise, "error", err)
		if !sleep.For(ctx, membershipInterval) {
			return
		}
	}
}
