package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/fsm"
)

const (
	// transferRoundTrips is the time for a transfer, in round trips to its target: one for the entries
	// that are on their way, one for the last entries, up to three for a new connection, and one to tell
	// the target. Two are spare.
	transferRoundTrips = 8
	// transferWrites is the time for the target's disk, in writes: the entries that are on their way, the
	// last entries, and one spare.
	transferWrites = 3
	// maxTransferTime limits that time, since the leader accepts no change during a transfer. The library
	// waits that long again for the target's election, and a stopping replica has 5 s for both waits.
	maxTransferTime = 2 * time.Second
)

func (m *membership) transferLeadership(ctx context.Context, nameOrID string) (to string, err error) {
	if err := m.lockAsLeader(ctx); err != nil {
		return "", err
	}
	defer m.changeLock.unlock()
	target, err := m.transferTarget(ctx, nameOrID)
	if err != nil || target.ReplicaID == m.raft.ownID {
		return target.ReplicaID, err
	}
	term := m.raft.CurrentTerm()
	if failed, ok := m.failedTransferTerms[target.ReplicaID]; ok && failed == term {
		return "", refusef("a transfer to %s failed in this term already, name another one", target.ReplicaID)
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if err := m.tellToLead(ctx, target); err != nil {
		if errors.Is(err, ErrUnknownOutcome) { // otherwise the target was not tried
			m.failedTransferTerms[target.ReplicaID] = term
		}
		return "", err
	}
	elected, ok := m.awaitLeaderAfter(ctx, term)
	switch {
	case !ok:
		return "", &UnknownOutcomeError{Cause: fmt.Errorf("transfer of the leadership to %s: no new leader is known yet", target.ReplicaID)}
	case elected == target.ReplicaID, nameOrID == "" && elected != m.raft.ownID: // without a name, any other leader will do
		return elected, nil
	}
	return "", fmt.Errorf("transfer of the leadership to %s: %s was elected in its place", target.ReplicaID, elected)
}

// awaitLeaderAfter waits until this replica's leadership of a term has ended and the leader of a later
// term is known, and returns its id. ok is false if the context ends or the replica stops first.
func (m *membership) awaitLeaderAfter(ctx context.Context, term uint64) (id string, ok bool) {
	ok = m.leaderWatch.retryUntil(ctx, func() bool {
		if m.raft.CurrentTerm() <= term { // read first: the library forgets a leader before it raises the term
			return false
		}
		if _, own := m.leader.leadingTerm(); own == term { // the library reports that end asynchronously
			return false
		}
		id = m.raft.leaderID()
		return id != ""
	})
	return id, ok
}

// tellToLead has the library bring a member's log up to date, and tell the member to stand for election.
// Most failures have an unknown outcome: a member that was told still stands after the library has
// stopped waiting for it.
func (m *membership) tellToLead(ctx context.Context, target MemberStatus) error {
	restore := m.extendElectionTimeout(target.RoundTrip, target.WriteTime)
	defer restore()
	err := m.life.blockingCalls.await(ctx, func() error {
		return m.raft.LeadershipTransferToServer(raft.ServerID(target.ReplicaID), raft.ServerAddress(target.Address)).Error()
	})
	if err == nil {
		return nil
	}
	err = fmt.Errorf("transfer of the leadership to %s: %w", target.ReplicaID, err)
	switch {
	case errors.Is(err, raft.ErrNotLeader):
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	case errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		return refusef("%w", err)
	case m.raft.State() == raft.Follower: // The library has timed out while this replica stores the new term.
		return nil
	}
	return &UnknownOutcomeError{Cause: err}
}

// extendElectionTimeout raises the library's election timeout to the time that a transfer needs at the
// given round trip and with the target's disk, until restore is called. The library abandons a transfer after that timeout, and a
// leader has no other use for it.
//
// A replica that cannot write its log has a much longer timeout (see setStandsForElection). Neither
// step changes that one.
func (m *membership) extendElectionTimeout(roundTrip, targetWrite time.Duration) (restore func()) {
	usual, needed := m.options.Timings.Election, min(transferRoundTrips*roundTrip+transferWrites*max(0, targetWrite), maxTransferTime)
	if needed <= usual {
		return func() {}
	}
	replace := func(from, to time.Duration) {
		err := m.reloadRaft(func(config *raft.ReloadableConfig) {
			if config.ElectionTimeout == from {
				config.ElectionTimeout = to
			}
		})
		if err != nil {
			m.logger.Warn("could not change the election timeout", "error", err)
		}
	}
	replace(usual, needed)
	return func() { replace(needed, usual) }
}

// transferTarget chooses the member to transfer the leadership to. The library would choose the member
// that it has sent the most entries, even a dead one.
func (m *membership) transferTarget(ctx context.Context, nameOrID string) (MemberStatus, error) {
	var best *MemberStatus
	failed, term := "", m.raft.CurrentTerm()
	members := m.poller.PollAll(ctx)
	for _, status := range members {
		named := nameOrID == status.ReplicaID || nameOrID == fsm.ReplicaName(status.ReplicaID)
		if nameOrID != "" && !named {
			continue
		}
		if named && status.ReplicaID == m.raft.ownID {
			return status, nil
		}
		problem := status.WhyCannotLead(m.raft.LastIndex())
		if named && problem != "" {
			return MemberStatus{}, refusef("%s cannot lead: %s", status.ReplicaID, problem)
		}
		if refused, ok := m.failedTransferTerms[status.ReplicaID]; ok && refused == term {
			failed = fmt.Sprintf("; a transfer to %s failed, it can be tried again in another term", status.ReplicaID)
			if !named {
				continue
			}
		}
		if status.ReplicaID != m.raft.ownID && problem == "" && (best == nil || leadsBetterThan(&status, best, members)) {
			best = &status
		}
	}
	if best != nil {
		return *best, nil
	}
	if _, err := m.raft.findMember(nameOrID); nameOrID != "" && err != nil {
		return MemberStatus{}, err
	}
	if err := m.raft.errIfOnlyMember(); err != nil {
		return MemberStatus{}, err
	}
	return MemberStatus{}, refusef("no other voter is healthy and up to date%s", failed)
}

// leadsBetterThan reports whether a member is a better successor than another. What counts first is that
// no voter is left without a leader, then a disk that is not slow, and then the longer log.
func leadsBetterThan(s, other *MemberStatus, members []MemberStatus) bool {
	if cut := other.IsCutFromAVoter(members); cut != s.IsCutFromAVoter(members) {
		return cut
	}
	if slow := other.WriteTime >= raftlog.SlowWrite; slow != (s.WriteTime >= raftlog.SlowWrite) {
		return slow
	}
	return s.LastIndex > other.LastIndex
}
