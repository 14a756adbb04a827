package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/propose"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// membershipInterval is how often a replica looks whether it is still what it
	// takes itself for.
	membershipInterval = 500 * time.Millisecond
	// suspicion is how long a member hears from no leader until it asks the
	// others whether it is still one: Raft does not tell a removed replica, which
	// would go on as a follower without a leader (hashicorp/raft#524).
	suspicion = 1500 * time.Millisecond
	// retakePause is the least time between two tries of such a member to have its
	// address noted again.
	retakePause = 5 * time.Second
)

// startNetwork serves the cluster port and keeps the replica's membership.
func (r *Replica) startNetwork(ctx context.Context) {
	r.proposals = propose.NewRouter(r.leader.proposer, r.toLeader)
	r.network.RegisterReplica(service{Replica: r})
	r.watch.Go(func() { r.keepMembership(ctx) })
	r.watch.Go(func() { r.readiness.catchUp(ctx, r.reads.indexToWaitFor) })
	r.watch.Go(func() { r.health.watchProgress(ctx) })
	r.watch.Go(func() { r.quorum.watch(ctx) })
	r.watch.Go(func() { r.health.watchCalls(ctx) })
	r.watch.Go(func() { r.dials.watch(ctx, r.raft) })
	r.leader.leadWith(r.denyRemoved)
	r.leader.leadWith(r.runAutopilot)
	r.leader.leadWith(r.keepAddress)
	r.leader.leadWith(r.checkpoints.run)
}

// ServePeers begins to answer the other replicas. Services for them were
// registered with RegisterPeerService before. A lone replica does nothing.
func (r *Replica) ServePeers() {
	if r.network != nil {
		r.network.Serve()
	}
}

// RegisterPeerService adds a service to the cluster port, for other replicas
// only. It must come before ServePeers. A lone replica does nothing.
func (r *Replica) RegisterPeerService(register func(grpc.ServiceRegistrar)) {
	if r.network != nil {
		r.network.Register(register)
	}
}

func (r *Replica) closeNetwork() error {
	if r.network == nil {
		return nil
	}
	r.network.StopServing()
	return r.network.Close()
}

// adoptCluster keeps the id of the cluster whose state has arrived.
func (r *Replica) adoptCluster() {
	if id := r.store.View().ClusterID(); id != "" && r.ClusterID() != id {
		if err := r.dir.Adopt(id); err != nil {
			r.life.fail(err)
		}
	}
}

// keepMembership watches this replica's place in the cluster until the context
// ends.
func (r *Replica) keepMembership(ctx context.Context) {
	automaticBootstrap := newAutomaticBootstrap(r)
	var recorded recordedUnder
	var retaken time.Time
	for range ticks(ctx, membershipInterval) {
		r.adoptCluster()
		r.trust.Port.Cut(r.store.View().ReplicaRemoved)
		members := r.raft.members()
		if len(members) == 0 {
			automaticBootstrap.try(ctx)
			continue
		}
		own, isMember := r.raft.member(r.ReplicaID())
		switch {
		case !isMember && r.ClusterID() != "":
			// The entry that removed it has come.
			r.askMembership(ctx, members)
		case isMember && own.Address != r.options.Peers.Advertise:
			r.tellAddress(ctx, members)
		case r.isLost():
			r.askMembership(ctx, members)
			if r.life.err() == nil && time.Since(retaken) > retakePause {
				r.retakePlace(ctx, members)
				retaken = time.Now()
			}
		case recorded != r.recordsUnder() && r.Ready():
			under := r.recordsUnder()
			if recorded.schema != 0 && recorded.schema < under.schema {
				r.snapshotUpgrade(ctx)
			}
			if r.record(ctx) {
				recorded = under
			}
		}
	}
}

// snapshotUpgrade puts the new schema where an older binary finds it at its start, and
// stops. No leader would tell it, because it cannot prove its membership.
func (r *Replica) snapshotUpgrade(ctx context.Context) {
	if err := r.Snapshot(ctx); err != nil {
		r.repeated.Warn("could not take a snapshot after the upgrade", "error", err)
	}
}

// isLost reports whether this replica has not heard from a leader for a while.
func (r *Replica) isLost() bool {
	if leading, _ := r.leader.current(); leading {
		return false
	}
	contact := r.raft.LastContact()
	return r.ClusterID() != "" && !contact.IsZero() && time.Since(contact) > suspicion
}

// askMembership connects to the other members: one that knows that this replica
// was removed refuses, see refused.
func (r *Replica) askMembership(ctx context.Context, members []Member) {
	for _, member := range members {
		if member.ReplicaID == r.ReplicaID() {
			continue
		}
		r.greet(ctx, member.ReplicaID)
		if ctx.Err() != nil || r.life.err() != nil {
			return
		}
	}
}

// greet connects to a replica, so that each of the two hears of the other.
func (r *Replica) greet(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	if conn, err := r.dials.dial(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, id); err == nil {
		_ = conn.Close()
	}
}

// enterAgain tells a member where this replica, which is one too, can be reached.
func (r *Replica) enterAgain(ctx context.Context, id string) error {
	conn, err := r.network.ConnTo(id, false)
	if err != nil {
		return err
	}
	return r.enter(ctx, conn, r.ClusterID())
}

// retakePlace has the leader note this replica's address once more: another process,
// of a copied data directory, may have had it changed. Mostly it changes nothing, and
// without a leader it cannot: that is logged by others.
func (r *Replica) retakePlace(ctx context.Context, members []Member) {
	for _, member := range members {
		if member.ReplicaID == r.ReplicaID() || ctx.Err() != nil {
			continue
		}
		bounded, cancel := context.WithTimeout(ctx, reachTimeout)
		err := r.enterAgain(bounded, member.ReplicaID)
		cancel()
		if err == nil {
			return
		}
	}
}

// tellAddress has the leader note the address at which this replica can be
// reached now.
func (r *Replica) tellAddress(ctx context.Context, members []Member) {
	if leading, _ := r.leader.current(); leading {
		return // keepAddress does it
	}
	for _, member := range members {
		if member.ReplicaID == r.ReplicaID() {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, changeTimeout)
		err := r.enterAgain(ctx, member.ReplicaID)
		cancel()
		if err == nil {
			return
		}
		r.repeated.Warn("the other replicas do not know this replica's new address yet",
			"advertise", r.options.Peers.Advertise, "asked", member.Address, "error", err)
	}
}

// keepAddress has a leader note its own address: that of a lone replica that got
// a cluster section, or of one that moved.
func (r *Replica) keepAddress(ctx context.Context, _ uint64) {
	for {
		own, ok := r.raft.member(r.ReplicaID())
		if !ok || own.Address == r.options.Peers.Advertise {
			return
		}
		err := r.members.lock(ctx)
		if err == nil {
			err = r.addMember(ctx, &slimcppb.JoinRequest{ReplicaId: r.ReplicaID(), Advertise: r.options.Peers.Advertise})
			r.members.unlock()
		}
		if err == nil {
			return
		}
		r.repeated.Warn("could not save this replica's address", "advertise", r.options.Peers.Advertise, "error", err)
		if !sleep(ctx, membershipInterval) {
			return
		}
	}
}

// recordedUnder is what decides what the state has of this replica: a restore brings an
// earlier record back, and a newer schema takes more into it.
type recordedUnder struct {
	generation uint64
	schema     uint32
	key        uint64 // the newest membership key
}

func (r *Replica) recordsUnder() recordedUnder {
	view := r.store.View()
	return recordedUnder{generation: view.Generation(), schema: view.ActiveSchema(), key: r.trust.Keys.Newest()}
}

// record notes in the state what this replica is.
func (r *Replica) record(ctx context.Context) bool {
	known, ok := r.store.View().Replica(r.ReplicaID())
	if ok && known.BootID == r.bootID && known.Address == r.options.Peers.Advertise && known.MembershipKey >= r.trust.Keys.Newest() &&
		(known.Boots == r.dir.Boots() || r.store.View().ActiveSchema() < 2) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, propose.LeaderTimeout)
	defer cancel()
	command := r.ownRecord()
	// No operator's command puts a join by the configuration into the history. The leader may have
	// begun the record, without an address.
	if (!ok || known.Address == "") && r.network != nil && len(r.options.Peers.Join) > 0 {
		command.Caller = &slimcppb.Caller{
			Identity: r.ReplicaID(), Proof: "replica", Address: r.options.Peers.Advertise, Action: "join cluster", Subject: "replica=" + r.ReplicaID(),
		}
	}
	result, err := r.Propose(ctx, command)
	switch {
	case errors.Is(result.Err, fsm.ErrReplicaRemoved):
		r.life.dismiss(fmt.Errorf("%w: %w", ErrRemoved, result.Err))
	case errors.Is(result.Err, fsm.ErrEarlierStart):
		r.life.fail(fmt.Errorf("%w: %w", ErrDuplicate, result.Err))
	}
	return err == nil && result.Err == nil
}

// ownRecord is what the state has to know of this replica. A lone one has no address.
func (r *Replica) ownRecord() *slimcppb.Command {
	record := &slimcppb.RecordReplica{
		ReplicaId: r.ReplicaID(), BootId: r.bootID, Name: r.options.Name,
		Version: r.options.Version, Schema: r.store.Schema(), Boots: r.dir.Boots(), EncryptionKeys: r.options.EncryptionKeys,
	}
	if r.network != nil {
		record.Address, record.MembershipKey = r.options.Peers.Advertise, r.trust.Keys.Newest()
	}
	return &slimcppb.Command{Payload: &slimcppb.Command_RecordReplica{RecordReplica: record}}
}

// denyRemoved denies the ids of replicas that the state knows and Raft does not any
// more: a leader died between the two steps of their removal.
func (r *Replica) denyRemoved(ctx context.Context, _ uint64) {
	var gone []string
	members := r.raft.members()
	for record := range r.store.View().Replicas() {
		isMember := slices.ContainsFunc(members, func(m Member) bool { return m.ReplicaID == record.ID })
		if !record.Removed && record.BootID != "" && !isMember {
			gone = append(gone, record.ID)
		}
	}
	for _, id := range gone {
		if err := r.deny(ctx, id); err != nil {
			r.logger.Warn("could not record a removal: the removed replica can still join", "removed", id, "error", err)
		}
	}
}
