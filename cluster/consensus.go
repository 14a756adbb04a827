package cluster

import (
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/health"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/fsm"
)

// consensus wraps raft.Raft with the queries that all components of a replica need: who is a member,
// and who leads.
type consensus struct {
	*raft.Raft
	ownID string
}

// raftSettings changes the settings of the running Raft library, one change at a time.
type raftSettings struct {
	library *raft.Raft // set before any message of another replica passes the gate
	mu      sync.Mutex
}

// reload changes some of the settings, and keeps the others.
func (s *raftSettings) reload(change func(*raft.ReloadableConfig)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	config := s.library.ReloadableConfig()
	change(&config)
	return s.library.ReloadConfig(config)
}

// Member is a replica in Raft's configuration.
type Member = health.Member

func (c consensus) members() []Member { return membersOf(c.GetConfiguration().Configuration()) }

func membersOf(configuration raft.Configuration) (members []Member) {
	for _, server := range configuration.Servers {
		members = append(members, Member{
			ReplicaID: string(server.ID), Address: raftnet.HostPort(server.Address), Voter: server.Suffrage == raft.Voter,
		})
	}
	return members
}

func (c consensus) voters() []Member {
	return slices.DeleteFunc(c.members(), func(member Member) bool { return !member.Voter })
}

// otherMembers returns all members except this replica.
func (c consensus) otherMembers() []Member {
	return slices.DeleteFunc(c.members(), func(member Member) bool { return member.ReplicaID == c.ownID })
}

func (c consensus) member(id string) (Member, bool) {
	for _, member := range c.members() {
		if member.ReplicaID == id {
			return member, true
		}
	}
	return Member{}, false
}

// findMember finds a member by its id, or by its name if only one has it.
func (c consensus) findMember(nameOrID string) (Member, error) {
	var found []Member
	for _, member := range c.members() {
		if member.ReplicaID == nameOrID {
			return member, nil
		}
		if fsm.ReplicaName(member.ReplicaID) == nameOrID {
			found = append(found, member)
		}
	}
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return Member{}, fmt.Errorf("%w: %.100q is neither the name nor the id of a member", ErrUnknownReplica, nameOrID)
	}
	return Member{}, refusef("%d members are called %q, give the id of one", len(found), nameOrID)
}

// errIfOnlyMember returns an error if this replica is the only member, so that no other can take over from it.
func (c consensus) errIfOnlyMember() error {
	if len(c.members()) > 1 {
		return nil
	}
	return refusef("%s is the only member of its cluster: have another replica join first "+
		"(to give up the cluster, stop this replica and set its data directory aside)", c.ownID)
}

// addressInRaft returns the address under which a replica is stored in Raft's current configuration:
// see raftnet.AddressForConfig.
func (c consensus) addressInRaft(id, advertise string) raft.ServerAddress {
	return raftnet.AddressForConfig(id, advertise, c.GetConfiguration().Configuration().Servers)
}

// verifyLeader checks with the library's VerifyLeader that this replica leads.
func (c consensus) verifyLeader() error {
	if err := c.VerifyLeader().Error(); err != nil {
		return fmt.Errorf("%w: %w", ErrNoLeader, err)
	}
	return nil
}

// leaderID returns the id of the leader, empty if none is known.
func (c consensus) leaderID() string {
	_, id := c.LeaderWithID()
	return string(id)
}

// hasNoCluster reports whether this replica is not a member of a cluster yet.
func (c consensus) hasNoCluster() bool { return len(c.members()) == 0 }

// Members returns the members in this replica's Raft configuration. It always reads them from Raft,
// since a separate copy could drift (openziti/ziti#3501).
func (r *Replica) Members() []Member { return r.raft.members() }
