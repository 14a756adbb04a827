package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/fsm"
)

const (
	// maxTransferLag is how many entries the target of a leadership transfer may be behind.
	maxTransferLag = 1024
	// maxTransferContact is the longest time since the target of a leadership transfer last heard from
	// the leader.
	maxTransferContact = 2 * time.Second
)

func (m *membership) transferLeadership(ctx context.Context, nameOrID string) (to string, err error) {
	if err := m.leader.checkLeading(); err != nil {
		return "", err
	}
	if err := m.changeLock.lock(ctx); err != nil {
		return "", err
	}
	defer m.changeLock.unlock()
	target, err := m.transferTarget(ctx, nameOrID)
	if err != nil || target.ReplicaID == m.raft.ownID {
		return target.ReplicaID, err
	}
	term := m.raft.CurrentTerm()
	if failed, ok := m.failedTransferTerms[target.ReplicaID]; ok && failed == term {
		return "", fmt.Errorf("%w: a transfer to %s failed in this term already, name another one", ErrMembership, target.ReplicaID)
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	err = m.life.blockingCalls.await(ctx, func() error {
		return m.raft.LeadershipTransferToServer(raft.ServerID(target.ReplicaID), raft.ServerAddress(target.Address)).Error()
	})
	if err != nil {
		m.failedTransferTerms[target.ReplicaID] = term
		return "", fmt.Errorf("transfer of the leadership to %s: %w", target.ReplicaID, err)
	}
	if !m.leaderWatch.retryUntil(ctx, func() bool { return m.raft.leaderID() == target.ReplicaID }) {
		return "", &UnknownOutcomeError{Cause: fmt.Errorf("%s was told to lead", target.ReplicaID)}
	}
	return target.ReplicaID, nil
}

// transferTarget chooses the member to transfer the leadership to. The library would choose the member
// that it has sent the most entries, even a dead one.
func (m *membership) transferTarget(ctx context.Context, nameOrID string) (Member, error) {
	var best *MemberStatus
	failed, term := "", m.raft.CurrentTerm()
	for _, status := range m.poller.pollAll(ctx) {
		named := nameOrID == status.ReplicaID || nameOrID == fsm.ReplicaName(status.ReplicaID)
		if nameOrID != "" && !named {
			continue
		}
		if named && status.ReplicaID == m.raft.ownID {
			return status.Member, nil
		}
		problem := status.whyCannotLead(m.raft.LastIndex())
		if named && problem != "" {
			return Member{}, fmt.Errorf("%w: %s cannot lead: %s", ErrMembership, status.ReplicaID, problem)
		}
		if refused, ok := m.failedTransferTerms[status.ReplicaID]; ok && refused == term {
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
	if err := m.raft.errIfOnlyMember(); err != nil {
		return Member{}, err
	}
	return Member{}, fmt.Errorf("%w: no other voter is healthy and up to date%s", ErrMembership, failed)
}

// whyCannotLead returns why a member cannot take over the leadership, or "" if it can.
func (s *MemberStatus) whyCannotLead(last uint64) string {
	switch {
	case !s.Voter:
		return "it has no vote"
	case s.Problem != "" && s.Problem != problemLeaderUnreachable: // a member that cannot call the current leader can still replace it
		return s.Problem
	case s.LastContact > maxTransferContact:
		return fmt.Sprintf("it last heard from the leader %s ago", s.LastContact)
	case s.LastIndex+maxTransferLag < last:
		return fmt.Sprintf("it is %d entries behind", last-s.LastIndex)
	}
	return ""
}
