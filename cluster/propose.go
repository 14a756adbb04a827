package cluster

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/propose"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// MaxCommandBytes bounds an encoded command. Longer lists are proposed in pieces.
const MaxCommandBytes = propose.MaxCommandBytes

// proposals is where commands go: a propose.Proposer or a propose.Router.
type proposals interface {
	Propose(ctx context.Context, command *slimcppb.Command, wait bool) (fsm.Result, error)
	Stop(cause error)
}

// propose is Propose; with wait it waits for room.
func (r *Replica) propose(ctx context.Context, command *slimcppb.Command, wait bool) (result fsm.Result, err error) {
	begun := time.Now()
	defer func() { r.leader.commands.count(command, begun, result, err) }()
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	return exported(r.proposals.Propose(ctx, command, wait))
}

// toLeader implements propose.Leader.
type toLeader struct{ r *Replica }

func (l toLeader) Elsewhere() bool {
	leader := l.r.raft.leaderID()
	return leader != "" && leader != l.r.ReplicaID()
}

func (l toLeader) Call(ctx context.Context, call func(context.Context, *grpc.ClientConn) error) error {
	return l.r.withLeader(ctx, call)
}

func (l toLeader) Until(ctx context.Context, done func() bool) bool {
	return l.r.leaders.until(ctx, done)
}

func (l toLeader) Missing() error {
	if l.r.raft.isOutside() {
		return errOutside
	}
	return fmt.Errorf("%w: this replica has no state yet", ErrNoLeader)
}

// withLeader calls with a connection to the leader that stands. The call's context
// ends when another replica leads: the old leader may be one that is stopped and
// never answers.
func (r *Replica) withLeader(ctx context.Context, call func(context.Context, *grpc.ClientConn) error) error {
	leader := r.raft.leaderID()
	conn, err := r.leaderConn()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		for {
			changed := r.leaders.watch()
			if now := r.raft.leaderID(); now != leader && now != "" {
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

// leaderConn returns the connection to the leader. It returns ErrNoLeader if
// nobody leads or this replica does.
func (r *Replica) leaderConn() (*grpc.ClientConn, error) {
	_, id := r.raft.LeaderWithID()
	switch {
	case id == "":
		return nil, ErrNoLeader
	case string(id) == r.ReplicaID():
		return nil, fmt.Errorf("%w: this replica is about to lead", ErrNoLeader)
	case r.network == nil:
		return nil, fmt.Errorf("%w: %s does", ErrNotLeader, id)
	}
	return r.network.ConnTo(string(id), false)
}

// LeaderConn returns the connection to the leader's cluster port, for services
// that were registered with RegisterPeerService, and its id. It returns
// ErrNoLeader if nobody leads or this replica does.
func (r *Replica) LeaderConn(bulk bool) (conn *grpc.ClientConn, leaderID string, err error) {
	_, id := r.raft.LeaderWithID()
	if conn, err = r.leaderConn(); err != nil || !bulk {
		return conn, string(id), err
	}
	conn, err = r.network.ConnTo(string(id), true)
	return conn, string(id), err
}

// MemberConn returns the bulk connection to a member's cluster port, or nil for this
// replica. The error wraps ErrUnknownReplica if there is no such member.
func (r *Replica) MemberConn(nameOrID string) (*grpc.ClientConn, error) {
	is := func(id string) bool { return id == nameOrID || fsm.ReplicaName(id) == nameOrID }
	if is(r.ReplicaID()) {
		return nil, nil
	}
	for _, member := range r.raft.members() {
		if is(member.ReplicaID) {
			return r.network.ConnTo(member.ReplicaID, true)
		}
	}
	return nil, fmt.Errorf("%w: %.100q", ErrUnknownReplica, nameOrID)
}
