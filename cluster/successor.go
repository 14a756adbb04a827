package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A replica that comes back with an empty disk has a new id, and joins as the successor of the member
// that it was. That member must go before the successor votes. Otherwise three replicas would be four
// voters, one of them dead, and the next lost disk would cost the quorum.
//
// Both steps are ordinary changes of Raft's configuration, and follow from that alone. So they are as
// safe as an operator's, and a new leader goes on with them.

// rival returns another member with the name and the address of a replica, if the leader may replace members.
func (m *membership) rival(id, address string) (Member, bool) {
	for _, member := range m.raft.members() {
		if member.ReplicaID != id && member.Address == address && fsm.ReplicaName(member.ReplicaID) == fsm.ReplicaName(id) {
			return member, m.options.Peers.Autopilot.DeadServerCleanup
		}
	}
	return Member{}, false
}

// replaceMembers takes the next step of a replacement, if one is due.
func (p *pilot) replaceMembers(statuses []MemberStatus) {
	for _, status := range statuses {
		if status.BootID == "" || !p.options.Peers.Autopilot.DeadServerCleanup {
			continue
		}
		if old, ok := p.rival(status.ReplicaID, status.Address); ok && unreached(old, statuses) {
			p.removeAside(old.ReplicaID, "a replica with an empty disk has its name and address", func() error { return p.removeFor(status.Member, old) })
		} else if !ok && p.deniedByReplacement(status.Member) {
			ctx, cancel := context.WithTimeout(p.ctx, changeTimeout)
			allow := &slimcppb.AllowReplica{Name: fsm.ReplicaName(status.ReplicaID)}
			_ = p.leader.decide(ctx, &slimcppb.Command{Schema: fsm.SecuritySchema, Payload: &slimcppb.Command_AllowReplica{AllowReplica: allow}}) // or at the next look
			cancel()
		}
	}
}

// unreached reports whether no voter that answers can reach a member. Only the leader talks to one without a vote.
func unreached(member Member, statuses []MemberStatus) bool {
	return !slices.ContainsFunc(statuses, func(status MemberStatus) bool {
		failed := slices.ContainsFunc(status.dialFailures, func(f *slimcppb.DialFailure) bool { return f.GetReplicaId() == member.ReplicaID })
		return status.BootID != "" && (status.ReplicaID == member.ReplicaID || member.Voter && status.Voter && !failed)
	})
}

// removeFor removes a member at whose address its successor answers. MinQuorum does not count, since the
// successor takes its place.
func (p *pilot) removeFor(successor, old Member) error {
	return p.changeNow(raft.ServerID(old.ReplicaID), func(old Member) error {
		ctx, cancel := context.WithTimeout(p.ctx, reachTimeout)
		defer cancel()
		if _, stays := p.raft.member(successor.ReplicaID); !stays || p.trust.Port.Ask(ctx, old.Address).GetReplicaId() != successor.ReplicaID {
			return fmt.Errorf("%w: %s does not answer at %s", ErrMembership, successor.ReplicaID, old.Address)
		}
		return p.takeOut(p.ctx, old)
	})
}

// deniedByReplacement reports whether a member's name is blocked since its predecessor was removed. The
// member itself may have been removed since it was asked, and then its name must stay blocked.
func (p *pilot) deniedByReplacement(member Member) bool {
	view, name := p.store.View(), fsm.ReplicaName(member.ReplicaID)
	for record := range view.Replicas() {
		// One that was replaced before it could record itself has no address.
		if record.Removed && !record.NameAllowed && fsm.ReplicaName(record.ID) == name && (record.Address == member.Address || record.Address == "") {
			return view.NameDenied(name) && !view.ReplicaRemoved(member.ReplicaID)
		}
	}
	return false
}
