package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/logging"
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

// keepMembership watches this replica's place in the cluster until the context
// ends.
func (m *membership) keepMembership(ctx context.Context, recorder *recorder, adoptCluster func()) {
	automaticBootstrap := &automaticBootstrap{membership: m, waits: logging.Limit(m.logger, hclog.Info), obstacles: m.obstacles}
	var retaken time.Time
	sleep.Every(ctx, membershipInterval, func() {
		adoptCluster()
		m.trust.Port.Cut(m.store.View().ReplicaRemoved)
		if m.raft.isOutside() {
			automaticBootstrap.try(ctx)
			return
		}
		own, isMember := m.raft.member(m.raft.ownID)
		switch {
		case !isMember && m.dir.ClusterID() != "":
			// The entry that removed it has come.
			m.askMembership(ctx)
		case isMember && own.Address != m.options.Peers.Advertise:
			m.tellAddress(ctx)
		case m.isLost():
			m.askMembership(ctx)
			if m.life.err() == nil && time.Since(retaken) > retakePause {
				m.retakePlace(ctx)
				retaken = time.Now()
			}
		case m.readiness.ready():
			recorder.update(ctx)
		}
	})
}

// isLost reports whether this replica has not heard from a leader for a while.
func (m *membership) isLost() bool {
	if leading, _ := m.leader.current(); leading {
		return false
	}
	contact := m.raft.LastContact()
	return m.dir.ClusterID() != "" && !contact.IsZero() && time.Since(contact) > suspicion
}

// askMembership connects to the other members: one that knows that this replica
// was removed refuses, and package trust then stops this replica.
func (m *membership) askMembership(ctx context.Context) {
	for _, member := range m.raft.others() {
		m.greet(ctx, member.ReplicaID)
		if ctx.Err() != nil || m.life.err() != nil {
			return
		}
	}
}

// greet connects to a replica, so that each of the two hears of the other.
func (m *membership) greet(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	if conn, err := m.dials.dial(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, id); err == nil {
		_ = conn.Close()
	}
}

// enterAgain tells a member where this replica, which is one too, can be reached.
func (m *membership) enterAgain(ctx context.Context, id string) error {
	conn, err := m.network.ConnTo(id, false)
	if err != nil {
		return err
	}
	return m.enter(ctx, conn, m.dir.ClusterID())
}

// retakePlace has the leader note this replica's address once more: another process,
// of a copied data directory, may have had it changed. Mostly it changes nothing, and
// without a leader it cannot: that is logged by others.
func (m *membership) retakePlace(ctx context.Context) {
	for _, member := range m.raft.others() {
		if ctx.Err() != nil {
			return
		}
		bounded, cancel := context.WithTimeout(ctx, reachTimeout)
		err := m.enterAgain(bounded, member.ReplicaID)
		cancel()
		if err == nil {
			return
		}
	}
}

// tellAddress has the leader note the address at which this replica can be
// reached now.
func (m *membership) tellAddress(ctx context.Context) {
	if leading, _ := m.leader.current(); leading {
		return // keepAddress does it
	}
	for _, member := range m.raft.others() {
		ctx, cancel := context.WithTimeout(ctx, changeTimeout)
		err := m.enterAgain(ctx, member.ReplicaID)
		cancel()
		if err == nil {
			return
		}
		m.repeated.Warn("the other replicas do not know this replica's new address yet",
			"advertise", m.options.Peers.Advertise, "asked", member.Address, "error", err)
	}
}

// denyRemoved denies the ids of replicas that the state knows and Raft does not any
// more: a leader died between the two steps of their removal.
func (m *membership) denyRemoved(ctx context.Context, _ uint64) {
	members := m.raft.members()
	for record := range m.store.View().Replicas() {
		isMember := slices.ContainsFunc(members, func(m Member) bool { return m.ReplicaID == record.ID })
		if record.Removed || record.BootID == "" || isMember {
			continue
		}
		if err := m.deny(ctx, record.ID); err != nil {
			m.logger.Warn("could not record a removal: the removed replica can still join", "removed", record.ID, "error", err)
		}
	}
}
