package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/cluster/internal/rpcnet"
	"github.com/slim-cp/slim-cp/cluster/internal/trust"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// changeTimeout bounds one change of the membership.
	changeTimeout = 10 * time.Second
	// maxReplicas bounds a cluster. More voters make each write slower and no
	// failure less likely.
	maxReplicas = 9
)

// membership changes who the members are, and keeps this replica's place among them. Its
// files are membership.go, membership_admit.go and transfer.go for the leader's side, and
// join.go, leave.go, bootstrap.go and membership_watch.go for the replica's own.
type membership struct {
	raft             consensus
	leaders          *leaderWatch
	toLeader         toLeader
	store            *fsm.Store
	dir              *datadir.Dir
	life             *lifetime
	leader           *leader
	readiness        *readiness
	survey           *survey
	trust            *trust.Trust
	network          *rpcnet.Network
	dials            *dials
	options          Options
	bootID           string
	logger, repeated hclog.Logger

	joins     joins
	obstacles *atomic.Pointer[joinObstacles]

	changes  *changeLock // guards the following fields
	promised promise
	// refused are the terms in which a transfer to a member failed. A second one in
	// the same term can leave the library refusing every write later on
	// (hashicorp/raft#696).
	refused map[string]uint64
}

// change makes one change of Raft's configuration, with a deadline that the
// library does not have. The caller holds the lock.
func (m *membership) change(ctx context.Context, what string, apply func() raft.IndexFuture) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	made := make(chan struct{})
	m.changes.made = made
	err := m.life.calls.await(ctx, func() error {
		defer close(made)
		return apply().Error()
	})
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		return fmt.Errorf("%w: %s", ErrNotLeader, what)
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrRaftShutdown),
		errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return &UnknownOutcomeError{Cause: fmt.Errorf("%s: %w", what, err)}
	}
	return fmt.Errorf("%s: %w", what, err)
}

// changed finishes a change: connections to former members are closed.
func (m *membership) changed() {
	members := m.raft.members()
	m.network.Forget(func(id string) bool {
		return slices.ContainsFunc(members, func(member Member) bool { return member.ReplicaID == id })
	})
}

// changeMember makes a change of one member, the only one at a time. It is the
// leader's.
func (m *membership) changeMember(ctx context.Context, nameOrID string, change func(Member) error) error {
	if err := m.leader.leads(); err != nil {
		return err
	}
	if err := m.changes.lock(ctx); err != nil {
		return err
	}
	defer m.changes.unlock()
	member, err := m.raft.findMember(nameOrID)
	if err != nil {
		return err
	}
	return change(member)
}

// changeFollower is changeMember for what would end the leadership if the leader
// did it to itself.
func (m *membership) changeFollower(ctx context.Context, nameOrID string, change func(Member) error) error {
	return m.changeMember(ctx, nameOrID, func(member Member) error {
		if member.ReplicaID == m.raft.ownID {
			if err := m.raft.onlyMember(); err != nil {
				return err
			}
			return fmt.Errorf("%w: %s leads: transfer the leadership first", ErrMembership, member.ReplicaID)
		}
		return change(member)
	})
}

func (m *membership) remove(ctx context.Context, nameOrID string) error {
	err := m.changeFollower(ctx, nameOrID, func(member Member) error { return m.takeOut(ctx, member) })
	if errors.Is(err, ErrUnknownReplica) && m.finishRemoval(ctx, nameOrID) {
		return nil
	}
	return err
}

// finishRemoval reports whether only removed replicas had that name or id. It bars
// those whose removal stopped half way, which else the next leadership does.
func (m *membership) finishRemoval(ctx context.Context, nameOrID string) bool {
	if err := m.changes.lock(ctx); err != nil {
		return false
	}
	defer m.changes.unlock()
	if _, err := m.raft.findMember(nameOrID); err == nil {
		return false // it has joined in between
	}
	removed := false
	for record := range m.store.View().Replicas() {
		if record.ID != nameOrID && fsm.ReplicaName(record.ID) != nameOrID {
			continue
		}
		if !record.Removed {
			if record.BootID == "" || m.deny(ctx, record.ID) != nil {
				return false // it never was a member, or has to be tried again
			}
			go m.sendRemovalNotice(Member{ReplicaID: record.ID, Address: record.Address})
		}
		removed = true
	}
	return removed
}

// finishGivenUp ends a removal that its caller has given up on: Raft may yet make
// it, and the replica would go on as a stranger whose id is not barred.
func (m *membership) finishGivenUp(member Member) {
	ctx, cancel := context.WithTimeout(m.life.ctx, 2*changeTimeout)
	defer cancel()
	if err := m.changes.lock(ctx); err != nil {
		return
	}
	defer m.changes.unlock()
	if _, stays := m.raft.member(member.ReplicaID); stays {
		return
	}
	if err := m.deny(ctx, member.ReplicaID); err != nil {
		m.logger.Warn("could not record a removal: the removed replica can still join", "removed", member.ReplicaID, "error", err)
		return
	}
	go m.sendRemovalNotice(member)
}

// takeOut takes a member out of Raft, bars its id and tells it, unless that would cost the quorum.
func (m *membership) takeOut(ctx context.Context, member Member) error {
	if err := m.survey.keepsQuorum(ctx, member); err != nil {
		return err
	}
	err := m.change(ctx, "remove "+member.ReplicaID, func() raft.IndexFuture {
		return m.raft.RemoveServer(raft.ServerID(member.ReplicaID), 0, changeTimeout)
	})
	if errors.Is(err, ErrUnknownOutcome) {
		go m.finishGivenUp(member)
	}
	if err != nil {
		return err
	}
	m.logger.Info("removed a replica", "removed", member.ReplicaID, "address", member.Address)
	if err := m.deny(ctx, member.ReplicaID); err != nil {
		go m.finishGivenUp(member) // or the next leadership does: see denyRemoved
		return &UnknownOutcomeError{Cause: fmt.Errorf("%s is removed, its id is not barred yet: %w", member.ReplicaID, err)}
	}
	go m.sendRemovalNotice(member)
	return nil
}

// deny notes in the state that an id never joins again, and rotates the membership key.
func (m *membership) deny(ctx context.Context, replicaID string) error {
	return m.leader.decide(ctx, &slimcppb.Command{
		Payload: &slimcppb.Command_RemoveReplica{RemoveReplica: &slimcppb.RemoveReplica{ReplicaId: replicaID, MembershipKey: newMembershipKey()}},
	})
}

// sendRemovalNotice tells a removed replica, which Raft does not. It may be dead.
func (m *membership) sendRemovalNotice(member Member) {
	ctx, cancel := context.WithTimeout(context.Background(), raftnet.Timeout)
	defer cancel()
	conn, err := m.network.ConnVia(member.Address, member.Address) // by its id it would have to prove the new key
	if err == nil {
		_, err = slimcppb.NewReplicaServiceClient(conn).Farewell(ctx, &slimcppb.RemovalNoticeRequest{ReplicaId: member.ReplicaID})
	}
	if err != nil {
		m.logger.Info("could not notify a removed replica", "removed", member.ReplicaID, "error", err)
	}
	m.changed()
}

func (m *membership) promote(ctx context.Context, nameOrID string) error {
	return m.changeMember(ctx, nameOrID, func(member Member) error {
		if err := m.giveVote(ctx, member); err != nil {
			return err
		}
		return m.setDemoted(ctx, member.ReplicaID, false)
	})
}

// giveVote makes a member that is well a voter, never one whose id is barred: its
// process ends. The caller holds the lock.
func (m *membership) giveVote(ctx context.Context, member Member) error {
	if member.Voter {
		return nil
	}
	if m.store.View().ReplicaRemoved(member.ReplicaID) {
		return fmt.Errorf("%w: %s was removed from the cluster", ErrMembership, member.ReplicaID)
	}
	if status := m.survey.these(ctx, []Member{member})[0]; !status.Healthy {
		return fmt.Errorf("%w: %s cannot vote yet: %s", ErrMembership, member.ReplicaID, status.Problem)
	}
	return m.change(ctx, "promote "+member.ReplicaID, func() raft.IndexFuture {
		return m.raft.AddVoter(raft.ServerID(member.ReplicaID), m.raft.addressInRaft(member.ReplicaID, member.Address), 0, changeTimeout)
	})
}

// takeVote makes a voter a member without a vote. The caller holds the lock.
func (m *membership) takeVote(ctx context.Context, member Member) error {
	if !member.Voter {
		return nil
	}
	return m.change(ctx, "demote "+member.ReplicaID, func() raft.IndexFuture {
		return m.raft.DemoteVoter(raft.ServerID(member.ReplicaID), 0, changeTimeout)
	})
}

func (m *membership) demote(ctx context.Context, nameOrID string) error {
	return m.changeFollower(ctx, nameOrID, func(member Member) error {
		if err := m.survey.keepsQuorum(ctx, member); err != nil {
			return err
		}
		if err := m.setDemoted(ctx, member.ReplicaID, true); err != nil {
			return err
		}
		return m.takeVote(ctx, member)
	})
}

// setDemoted notes whether an operator keeps a replica from voting.
func (m *membership) setDemoted(ctx context.Context, replicaID string, held bool) error {
	if record, ok := m.store.View().Replica(replicaID); ok && record.Demoted == held || !ok && !held {
		return nil
	}
	return m.leader.decide(ctx, &slimcppb.Command{
		Payload: &slimcppb.Command_HoldReplica{HoldReplica: &slimcppb.HoldReplica{ReplicaId: replicaID, Held: held}},
	})
}

// recordsTimeout bounds the wait for members that were just replaced to record
// themselves.
const recordsTimeout = 5 * time.Second

// updateRecords waits until the state says of the members what they say of themselves:
// Apply judges by the state, and a member records itself a moment after it started.
func (m *membership) updateRecords(ctx context.Context, members []MemberStatus, schema uint32) error {
	ctx, cancel := context.WithTimeout(ctx, recordsTimeout)
	defer cancel()
	lags := func(status MemberStatus) bool {
		record, ok := m.store.View().Replica(status.ReplicaID)
		return ok && record.Schema < schema && status.Schema >= schema
	}
	for slices.ContainsFunc(members, lags) {
		if !sleep.For(ctx, membershipInterval/5) {
			break // Apply says who lags
		}
	}
	return nil
}

func newMembershipKey() []byte {
	key := make([]byte, fsm.MembershipKeyBytes)
	_, _ = rand.Read(key) // it never fails
	return key
}
