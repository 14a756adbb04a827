package cluster

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/fsm"
)

// connector gives connections for calls to other replicas.
type connector interface {
	ConnTo(id string, bulk bool) (*grpc.ClientConn, error)
}

// toLeader is the way to whichever replica leads. It implements propose.Leader.
type toLeader struct {
	raft    consensus
	leaders *leaderWatch
	network connector
}

func (t toLeader) Elsewhere() bool {
	leader := t.raft.leaderID()
	return leader != "" && leader != t.raft.ownID
}

func (t toLeader) Until(ctx context.Context, done func() bool) bool {
	return t.leaders.until(ctx, done)
}

func (t toLeader) Missing() error {
	if t.raft.isOutside() {
		return errOutside
	}
	return fmt.Errorf("%w: this replica has no state yet", ErrNoLeader)
}

// Call calls with a connection to the leader that stands. The call's context
// ends when another replica leads: the old leader may be one that is stopped and
// never answers.
func (t toLeader) Call(ctx context.Context, call func(context.Context, *grpc.ClientConn) error) error {
	conn, leader, err := t.conn(false)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		for {
			changed := t.leaders.watch()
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

// conn returns a connection to the leader, and whose it is. It returns ErrNoLeader if
// nobody leads or this replica does.
func (t toLeader) conn(bulk bool) (conn *grpc.ClientConn, leader string, err error) {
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

// LeaderConn returns the connection to the leader's cluster port, for services
// that were registered with RegisterPeerService, and its id. It returns
// ErrNoLeader if nobody leads or this replica does.
func (r *Replica) LeaderConn(bulk bool) (conn *grpc.ClientConn, leaderID string, err error) {
	return r.toLeader.conn(bulk)
}

// MemberConn returns the bulk connection to a member's cluster port, or nil for this
// replica. The error wraps ErrUnknownReplica if there is no such member, and ErrMembership if two have the name.
func (r *Replica) MemberConn(nameOrID string) (*grpc.ClientConn, error) {
	member, err := r.raft.findMember(nameOrID)
	own := nameOrID == r.ReplicaID() || nameOrID == fsm.ReplicaName(r.ReplicaID())
	if member.ReplicaID == r.ReplicaID() || own && errors.Is(err, ErrUnknownReplica) { // It may not have joined yet.
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return r.network.ConnTo(member.ReplicaID, true)
}
