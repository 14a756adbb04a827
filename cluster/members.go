package cluster

import (
	"context"
	"fmt"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// memberChanges changes who the members are: membership, or alone.
type memberChanges interface {
	init(ctx context.Context) error
	join(ctx context.Context, address string) error
	leave(ctx context.Context) error
	remove(ctx context.Context, nameOrID string) error
	promote(ctx context.Context, nameOrID string) error
	demote(ctx context.Context, nameOrID string) error
	transfer(ctx context.Context, nameOrID string) (to string, err error)
	// updateRecords has the state know that the members can apply a schema.
	updateRecords(ctx context.Context, members []MemberStatus, schema uint32) error
}

// Init makes this replica the first member of a new cluster. It is refused where
// another one of the join list is a member already. On a member it does nothing.
func (r *Replica) Init(ctx context.Context) error {
	return r.members.init(ctx)
}

// Join makes this replica a member of the cluster of the replica at an address:
// at first without a vote. It returns when the leader has taken it in; the state
// arrives after that. On a member of that cluster it does nothing. After an error
// that is ErrUnknownOutcome it may be a member, after any other it is none.
func (r *Replica) Join(ctx context.Context, address string) error {
	return r.members.join(ctx, address)
}

// Leave has the leader remove this replica from its cluster, for good. A leader
// hands over first.
func (r *Replica) Leave(ctx context.Context) error {
	return r.members.leave(ctx)
}

// Remove removes a member for good: its id never joins again. It is the leader's;
// a leader that is to go hands over first. Removing what is not a member, but was
// one, does nothing, by its name too unless a member has that name now.
func (r *Replica) Remove(ctx context.Context, nameOrID string) error {
	return r.members.remove(ctx, nameOrID)
}

// Promote makes a member a voter. It is the leader's.
func (r *Replica) Promote(ctx context.Context, nameOrID string) error {
	return r.members.promote(ctx, nameOrID)
}

// Demote takes the vote of a member, and autopilot does not give it back. It is
// the leader's, which cannot demote itself.
func (r *Replica) Demote(ctx context.Context, nameOrID string) error {
	return r.members.demote(ctx, nameOrID)
}

// TransferLeadership hands over to a member, or to the one that is most up to
// date if none is named. It is the leader's.
func (r *Replica) TransferLeadership(ctx context.Context, nameOrID string) (to string, err error) {
	return r.members.transfer(ctx, nameOrID)
}

// FinalizeUpgrade lets the cluster use what the newest schema has that all
// members can apply (protocol X5), of a lone replica what it can apply itself.
func (r *Replica) FinalizeUpgrade(ctx context.Context) (schema uint32, err error) {
	if err := r.leader.leads(); err != nil {
		return 0, err
	}
	schema = r.store.Schema()
	members := r.survey.all(ctx)
	for _, status := range members {
		if status.Problem != "" && status.Schema == 0 {
			return 0, fmt.Errorf("%w: %s cannot be asked for its version: %s", ErrMembership, status.ReplicaID, status.Problem)
		}
		schema = min(schema, status.Schema)
	}
	if err := r.members.updateRecords(ctx, members, schema); err != nil {
		return 0, err
	}
	return schema, r.leader.decide(ctx, &slimcppb.Command{
		Payload: &slimcppb.Command_FinalizeUpgrade{FinalizeUpgrade: &slimcppb.FinalizeUpgrade{Schema: schema, MembershipKey: newMembershipKey()}},
	})
}

// HandOver has a stopping leader hand over to the member that is most up to date.
// It does nothing on a replica that does not lead or is the only voter. An error
// means that the others will have to elect somebody.
func (r *Replica) HandOver(ctx context.Context) error {
	if leading, _ := r.leader.current(); !leading || len(r.raft.voters()) < 2 {
		return nil
	}
	_, err := r.TransferLeadership(ctx, "")
	return err
}

// QuorumRemains reports whether most of the other voters answer and are not shutting
// down. If not, there will be no leader to tell that this one goes.
func (r *Replica) QuorumRemains(ctx context.Context) bool {
	voters, remaining := countVoters(r.survey.all(ctx), func(m MemberStatus) bool {
		return m.ReplicaID != r.ReplicaID() && m.BootID != "" && !m.Draining
	})
	return remaining > (voters-1)/2
}

// LeaderElsewhere reports whether this replica, which knows no leader, can reach a
// member that has one (protocol D4).
func (r *Replica) LeaderElsewhere(ctx context.Context) bool {
	return r.raft.leaderID() == "" && slices.ContainsFunc(r.survey.all(ctx), func(m MemberStatus) bool {
		return m.ReplicaID != r.ReplicaID() && m.Healthy
	})
}

// MayLeave returns why the cluster would not let this replica go, nil if, as far
// as this replica sees, it would. The leader decides it again. It waits for a
// leader, and asks every member; the context bounds both.
func (r *Replica) MayLeave(ctx context.Context) error {
	if _, err := r.Read(ctx); err != nil {
		return err
	}
	own, ok := r.raft.member(r.ReplicaID())
	if !ok {
		return nil // it has left already
	}
	return r.survey.keepsQuorum(ctx, own)
}
