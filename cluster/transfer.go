package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/fsm"
)

const (
	// maxTransferLag is how many entries a replica that is to lead may be behind.
	maxTransferLag = 1024
	// maxTransferContact is how long ago the leader may have heard of it.
	maxTransferContact = 2 * time.Second
)

func (m *membership) transfer(ctx context.Context, nameOrID string) (to string, err error) {
	if err := m.leader.leads(); err != nil {
		return "", err
	}
	if err := m.changes.lock(ctx); err != nil {
		return "", err
	}
	defer m.changes.unlock()
	target, err := m.transferTarget(ctx, nameOrID)
	if err != nil || target.ReplicaID == m.raft.ownID {
		return target.ReplicaID, err
	}
	term := m.raft.CurrentTerm()
	if failed, ok := m.refused[target.ReplicaID]; ok && failed == term {
		return "", fmt.Errorf("%w: a transfer to %s failed in this term already, name another one", ErrMembership, target.ReplicaID)
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	err = m.life.calls.await(ctx, func() error {
		return m.raft.LeadershipTransferToServer(raft.ServerID(target.ReplicaID), raft.ServerAddress(target.Address)).Error()
	})
	if err != nil {
		m.refused[target.ReplicaID] = term
		return "", fmt.Errorf("transfer of the leadership to %s: %w", target.ReplicaID, err)
	}
	if !m.leaders.until(ctx, func() bool { return m.raft.leaderID() == target.ReplicaID }) {
		return "", &UnknownOutcomeError{Cause: fmt.Errorf("%s was told to lead", target.ReplicaID)}
	}
	return target.ReplicaID, nil
}

// transferTarget chooses who is to lead: the library would take whoever was sent
// most, dead or not.
func (m *membership) transferTarget(ctx context.Context, nameOrID string) (Member, error) {
	var best *MemberStatus
	failed, term := "", m.raft.CurrentTerm()
	for _, status := range m.survey.all(ctx) {
		named := nameOrID == status.ReplicaID || nameOrID == fsm.ReplicaName(status.ReplicaID)
		if nameOrID != "" && !named {
			continue
		}
		if named && status.ReplicaID == m.raft.ownID {
			return status.Member, nil
		}
		problem := status.transferProblem(m.raft.LastIndex())
		if named && problem != "" {
			return Member{}, fmt.Errorf("%w: %s cannot lead: %s", ErrMembership, status.ReplicaID, problem)
		}
		if refused, ok := m.refused[status.ReplicaID]; ok && refused == term {
			failed = fmt.Sprintf("; a transfer to %s failed, it can be tried again in another term", status.ReplicaID)
			if !named {
				continue
			}
		}
		if status.ReplicaID != m.raft.ownID && problem == "" && (best == nil || status.LastIndex > best.LastIndex) {
			best = &status
		}
	}
	if best != nil {
		return best.Member, nil
	}
	if _, err := m.raft.findMember(nameOrID); nameOrID != "" && err != nil {
		return Member{}, err
	}
	if err := m.raft.onlyMember(); err != nil {
		return Member{}, err
	}
	return Member{}, fmt.Errorf("%w: no other voter is healthy and up to date%s", ErrMembership, failed)
}

// transferProblem says why a member cannot lead, "" if it can.
func (s *MemberStatus) transferProblem(last uint64) string {
	switch {
	case !s.Voter:
		return "it has no vote"
	case s.Problem != "" && s.Problem != problemMissesLeader: // that is the present leader's
		return s.Problem
	case s.LastContact > maxTransferContact:
		return fmt.Sprintf("it last heard from the leader %s ago", s.LastContact)
	case s.LastIndex+maxTransferLag < last:
		return fmt.Sprintf("it is %d entries behind", last-s.LastIndex)
	}
	return ""
}
