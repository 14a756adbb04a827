package cluster

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/fsm"
)

// connector provides gRPC connections to other replicas.
type connector interface {
	ConnTo(id string, bulk bool) (*grpc.ClientConn, error)
}

// leaderClient calls whichever replica currently leads. It implements propose.Leader.
type leaderClient struct {
	raft        consensus
	leaderWatch *leaderWatch
	network     connector
}

func (t leaderClient) LeadsElsewhere() bool {
	leader := t.raft.leaderID()
	return leader != "" && leader != t.raft.ownID
}

func (t leaderClient) RetryUntil(ctx context.Context, done func() bool) bool {
	return t.leaderWatch.retryUntil(ctx, done)
}

func (t leaderClient) NoStateError() error {
	if t.raft.hasNoCluster() {
		return errNotMember
	}
	return fmt.Errorf("%w: this replica has no state yet", ErrNoLeader)
}

// Call runs call with a ready connection to the leader. The call's context is cancelled when another
// replica becomes the leader, since the old leader may be paused and never answer.
func (t leaderClient) Call(ctx context.Context, call func(context.Context, *grpc.ClientConn) error) error {
	conn, leader, err := t.conn(false)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		for {
			changed := t.leaderWatch.changedCh()
			if now := t.raft.leaderID(); now != leader && now != "" {
				cancel()
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	if err := WaitConnected(ctx, conn); err != nil {
		return err
	}
	return call(ctx, conn)
}

// conn returns a connection to the leader, and the leader's id. It returns ErrNoLeader if nobody leads
// or this replica does.
func (t leaderClient) conn(bulk bool) (conn *grpc.ClientConn, leader string, err error) {
	switch leader = t.raft.leaderID(); leader {
	case "":
		err = ErrNoLeader
	case t.raft.ownID:
		err = fmt.Errorf("%w: this replica is about to lead", ErrNoLeader)
	default:
		conn, err = t.network.ConnTo(leader, bulk)
	}
	return conn, leader, err
}

// LeaderConn returns the leader's id and the connection to its cluster port, for services that were
// registered with RegisterPeerService. bulk selects the separate connection for large transfers. It
// returns ErrNoLeader if nobody leads or this replica does.
func (r *Replica) LeaderConn(bulk bool) (conn *grpc.ClientConn, leaderID string, err error) {
	return r.leaderClient.conn(bulk)
}

// MemberConn returns the connection for large transfers to a member's cluster port, or nil for this
// replica. The error wraps ErrUnknownReplica if there is no such member, and ErrMembership if two have
// the name.
func (r *Replica) MemberConn(nameOrID string) (*grpc.ClientConn, error) {
	member, err := r.raft.findMember(nameOrID)
	own := nameOrID == r.ReplicaID() || nameOrID == fsm.ReplicaName(r.ReplicaID())
	if member.ReplicaID == r.ReplicaID() || own && errors.Is(err, ErrUnknownReplica) { // The name or id is this replica's own, even if it has not joined yet.
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return r.network.ConnTo(member.ReplicaID, true)
}
