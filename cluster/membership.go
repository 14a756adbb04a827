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
	"github.com/slim-cp/slim-cp/cluster/internal/peers"
	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/cluster/internal/rpcnet"
	"github.com/slim-cp/slim-cp/cluster/internal/trust"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// changeTimeout is the timeout of one membership change.
	changeTimeout = 10 * time.Second
	// maxReplicas is the maximum number of members. More voters would make each write slower, without
	// making a failure less likely.
	maxReplicas = 9
)

// membership changes the cluster's members, and maintains this replica's own membership. The leader's
// side is in membership.go, membership_admit.go and transfer.go. The replica's own side is in join.go,
// leave.go, bootstrap.go and membership_watch.go.
type membership struct {
	raft                  consensus
	leaderWatch           *leaderWatch
	leaderClient          leaderClient
	store                 *fsm.Store
	dir                   *datadir.Dir
	life                  *lifetime
	leader                *leader
	readiness             *readiness
	poller                *memberPoller
	trust                 *trust.Trust
	network               *rpcnet.Network
	dials                 *peers.Dials
	reloadRaft            func(change func(*raft.ReloadableConfig)) error
	writeTimes            *raftlog.WriteTimes
	options               Options
	bootID                string
	logger, limitedLogger hclog.Logger

	pendingJoins      pendingJoins
	lastJoinObstacles *atomic.Pointer[joinObstacles]

	changeLock       *changeLock // guards the following fields
	bootstrapPromise bootstrapPromise
	// failedTransferTerms has, by replica id, the term in which a leadership transfer to that member
	// last failed. A second attempt in the same term can leave the library refusing every later write
	// (hashicorp/raft#696).
	failedTransferTerms map[string]uint64
	// slowTransferAt is when this replica last tried to hand over because of its slow disk; nil if it never did.
	slowTransferAt atomic.Pointer[time.Time]
}

// changeRaftConfig makes one change of Raft's configuration, and adds the deadline that the library
// lacks. The caller holds the change lock.
func (m *membership) changeRaftConfig(ctx context.Context, what string, apply func() raft.IndexFuture) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	made := make(chan struct{})
	m.changeLock.lastChangeDone = made
	err := m.life.blockingCalls.await(ctx, func() error {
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

// closeFormerMemberConns closes the connections to replicas that are not members any more.
func (m *membership) closeFormerMemberConns() {
	members := m.raft.members()
	m.network.CloseConnsExcept(func(id string) bool {
		return slices.ContainsFunc(members, func(member Member) bool { return member.ReplicaID == id })
	})
}

// lockAsLeader takes the change lock, and fails unless this replica leads. It checks that before the wait,
// so that a follower answers at once, and after it, since the lock's holder may have transferred the leadership.
func (m *membership) lockAsLeader(ctx context.Context) error {
	if err := m.leader.checkLeading(); err != nil {
		return err
	}
	if err := m.changeLock.lock(ctx); err != nil {
		return err
	}
	err := m.leader.checkLeading()
	if err != nil {
		m.changeLock.unlock()
	}
	return err
}

// changeMember finds a member by name or id, and calls change for it under the change lock. It fails
// unless this replica leads.
func (m *membership) changeMember(ctx context.Context, nameOrID string, change func(Member) error) error {
	if err := m.lockAsLeader(ctx); err != nil {
		return err
	}
	defer m.changeLock.unlock()
	member, err := m.raft.findMember(nameOrID)
	if err != nil {
		return err
	}
	return change(member)
}

// changeFollower is like changeMember, but refuses to change the leader itself. Removal and demotion
// use it, since they would end the leadership.
func (m *membership) changeFollower(ctx context.Context, nameOrID string, change func(Member) error) error {
	return m.changeMember(ctx, nameOrID, func(member Member) error {
		if member.ReplicaID == m.raft.ownID {
			if err := m.raft.errIfOnlyMember(); err != nil {
				return err
			}
			return refusef("%s leads: transfer the leadership first", member.ReplicaID)
		}
		return change(member)
	})
}

func (m *membership) remove(ctx context.Context, nameOrID string) error {
	err := m.changeFollower(ctx, nameOrID, func(member Member) error { return m.removeWithFailedSuccessors(ctx, member) })
	if errors.Is(err, ErrUnknownReplica) && m.finishRemoval(ctx, nameOrID) {
		return nil
	}
	return err
}

// finishRemoval handles the removal of a name or id that no member has. It reports whether that name or
// id belongs to replicas that were removed earlier, and to no others. If such a removal stopped half
// way, it bars the id from joining again, which the next leader would otherwise do.
func (m *membership) finishRemoval(ctx context.Context, nameOrID string) bool {
	if err := m.changeLock.lock(ctx); err != nil {
		return false
	}
	defer m.changeLock.unlock()
	if _, err := m.raft.findMember(nameOrID); err == nil {
		return false // a member with that name or id has joined meanwhile
	}
	removed := false
	for record := range m.store.View().Replicas() {
		if record.ID != nameOrID && fsm.ReplicaName(record.ID) != nameOrID {
			continue
		}
		if !record.Removed {
			if record.BootID == "" || m.barReplicaID(ctx, record.ID) != nil {
				return false // the replica never was a member, or barring its id failed and must be retried
			}
			go m.sendRemovalNotice(Member{ReplicaID: record.ID, Address: record.Address})
		}
		removed = true
	}
	return removed
}

// finishAbandonedRemoval completes a removal that its caller has stopped waiting for. Raft may still
// commit the removal, and the replica would then keep running as a non-member that could join again.
func (m *membership) finishAbandonedRemoval(member Member) {
	ctx, cancel := context.WithTimeout(m.life.ctx, 2*changeTimeout)
	defer cancel()
	if err := m.changeLock.lock(ctx); err != nil {
		return
	}
	defer m.changeLock.unlock()
	if _, stays := m.raft.member(member.ReplicaID); stays {
		return
	}
	if err := m.barReplicaID(ctx, member.ReplicaID); err != nil {
		m.logger.Warn("could not record a removal: the removed replica can still join", "removed", member.ReplicaID, "error", err)
		return
	}
	go m.sendRemovalNotice(member)
}

// removeMember removes a member from Raft's configuration, bars its id from joining again, and notifies
// it. It refuses if the removal would cost the quorum.
func (m *membership) removeMember(ctx context.Context, member Member) error {
	if err := m.poller.checkQuorumWithout(ctx, member); err != nil {
		return err
	}
	err := m.changeRaftConfig(ctx, "remove "+member.ReplicaID, func() raft.IndexFuture {
		return m.raft.RemoveServer(raft.ServerID(member.ReplicaID), 0, changeTimeout)
	})
	if errors.Is(err, ErrUnknownOutcome) {
		go m.finishAbandonedRemoval(member)
	}
	if err != nil {
		return err
	}
	m.logger.Info("removed a replica", "removed", member.ReplicaID, "address", member.Address)
	if err := m.barReplicaID(ctx, member.ReplicaID); err != nil {
		go m.finishAbandonedRemoval(member) // if this fails too, the next leader bars the id: see barRemovedIDs
		return &UnknownOutcomeError{Cause: fmt.Errorf("%s is removed, its id is not barred yet: %w", member.ReplicaID, err)}
	}
	go m.sendRemovalNotice(member)
	return nil
}

// barReplicaID records in the state that a replica id may never join again. It also rotates the
// membership key, the shared secret with which replicas prove that they are members.
func (m *membership) barReplicaID(ctx context.Context, replicaID string) error {
	return m.leader.proposeInCurrentTerm(ctx, &slimcppb.Command{
		Payload: &slimcppb.Command_RemoveReplica{RemoveReplica: &slimcppb.RemoveReplica{ReplicaId: replicaID, MembershipKey: newMembershipKey()}},
	})
}

// sendRemovalNotice notifies a replica that it was removed, which Raft does not do. The replica may be
// dead, so a failure is only logged.
func (m *membership) sendRemovalNotice(member Member) {
	ctx, cancel := context.WithTimeout(context.Background(), raftnet.Timeout)
	defer cancel()
	conn, err := m.network.ConnToAddress(member.Address, member.Address) // dial by address: a dial by id would require the membership key that the removal has made
	if err == nil {
		_, err = slimcppb.NewReplicaServiceClient(conn).Farewell(ctx, &slimcppb.RemovalNoticeRequest{ReplicaId: member.ReplicaID})
	}
	if err != nil {
		m.logger.Info("could not notify a removed replica", "removed", member.ReplicaID, "error", err)
	}
	m.closeFormerMemberConns()
}

func (m *membership) promote(ctx context.Context, nameOrID string) error {
	return m.changeMember(ctx, nameOrID, func(member Member) error {
		if err := m.makeVoter(ctx, member); err != nil {
			return err
		}
		return m.setDemoted(ctx, member.ReplicaID, false)
	})
}

// makeVoter promotes a healthy member. It never promotes a member that the state records as removed,
// since that member's process stops. The caller holds the change lock.
func (m *membership) makeVoter(ctx context.Context, member Member) error {
	if member.Voter {
		return nil
	}
	if m.store.View().ReplicaRemoved(member.ReplicaID) {
		return refusef("%s was removed from the cluster", member.ReplicaID)
	}
	if status := m.poller.Poll(ctx, []Member{member})[0]; !status.Healthy {
		return refusef("%s cannot vote yet: %s", member.ReplicaID, status.Problem)
	}
	return m.changeRaftConfig(ctx, "promote "+member.ReplicaID, func() raft.IndexFuture {
		return m.raft.AddVoter(raft.ServerID(member.ReplicaID), m.raft.addressInRaft(member.ReplicaID, member.Address), 0, changeTimeout)
	})
}

// makeNonvoter demotes a voter in Raft's configuration. The caller holds the change lock.
func (m *membership) makeNonvoter(ctx context.Context, member Member) error {
	if !member.Voter {
		return nil
	}
	return m.changeRaftConfig(ctx, "demote "+member.ReplicaID, func() raft.IndexFuture {
		return m.raft.DemoteVoter(raft.ServerID(member.ReplicaID), 0, changeTimeout)
	})
}

func (m *membership) demote(ctx context.Context, nameOrID string) error {
	return m.changeFollower(ctx, nameOrID, func(member Member) error {
		if err := m.poller.checkQuorumWithout(ctx, member); err != nil {
			return err
		}
		if err := m.setDemoted(ctx, member.ReplicaID, true); err != nil {
			return err
		}
		return m.makeNonvoter(ctx, member)
	})
}

// setDemoted records in the state whether an operator has demoted a replica, which keeps autopilot from
// promoting it.
func (m *membership) setDemoted(ctx context.Context, replicaID string, demoted bool) error {
	if record, ok := m.store.View().Replica(replicaID); ok && record.Demoted == demoted || !ok && !demoted {
		return nil
	}
	return m.leader.proposeInCurrentTerm(ctx, &slimcppb.Command{
		Payload: &slimcppb.Command_HoldReplica{HoldReplica: &slimcppb.HoldReplica{ReplicaId: replicaID, Held: demoted}},
	})
}

// recordsTimeout is how long an upgrade waits for members that have just restarted to store their new
// schema in the replicated state.
const recordsTimeout = 5 * time.Second

// syncSchemaRecords waits until the members' records in the replicated state show the schema that the
// members report. Apply validates an upgrade against those records, and a member updates its record
// only a moment after it starts.
func (m *membership) syncSchemaRecords(ctx context.Context, members []MemberStatus, schema uint32) error {
	ctx, cancel := context.WithTimeout(ctx, recordsTimeout)
	defer cancel()
	lags := func(status MemberStatus) bool {
		record, ok := m.store.View().Replica(status.ReplicaID)
		return ok && record.Schema < schema && status.Schema >= schema
	}
	for slices.ContainsFunc(members, lags) {
		if !sleep.For(ctx, membershipInterval/5) {
			break // the upgrade then fails, with an error that names the lagging member
		}
	}
	return nil
}

func newMembershipKey() []byte {
	key := make([]byte, fsm.MembershipKeyBytes)
	_, _ = rand.Read(key) // rand.Read never fails
	return key
}
