package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// confirmTimeout bounds the wait for a majority that confirms a leader.
const confirmTimeout = time.Second

// majority implements readPeers for one of several replicas.
type majority struct {
	toLeader
	life *lifetime
	// byLibrary is set by tests, to see the fault that confirmTerm is for.
	byLibrary bool

	index verification // of the leader's read index
}

func (m *majority) leaderIndex(ctx context.Context) (uint64, error) { return m.index.join(ctx) }

func (m *majority) mayRetry(ctx context.Context, changed <-chan struct{}) bool {
	return m.leaders.waitChange(ctx, changed)
}

func (m *majority) confirm(term uint64) error {
	if m.byLibrary {
		return m.raft.verify()
	}
	ctx, cancel := context.WithTimeout(m.life.ctx, confirmTimeout)
	defer cancel()
	return m.confirmTerm(ctx, term)
}

// askReadIndex asks the leader for an index to wait for. It blocks until the leader
// answers, another one leads, or 10 s have passed.
func (m *majority) askReadIndex() (uint64, error) {
	ctx, cancel := context.WithTimeout(m.life.ctx, defaultDeadline)
	defer cancel()
	var index uint64
	err := m.Call(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		response, err := slimcppb.NewReplicaServiceClient(conn).ReadIndex(ctx, &slimcppb.ReadIndexRequest{})
		if err != nil {
			return fmt.Errorf("%w: %s", ErrNoLeader, status.Convert(err).Message())
		}
		index = response.GetIndex()
		return nil
	})
	return index, err
}

// confirmTerm asks the other voters for their terms, until a majority of all voters
// is in that of this replica's leadership. Its own is asked for too: it may have
// voted for another one and not yet know that it leads no more. Who leads a later term was voted for by a majority, so by one
// of these, after it answered: what was answered before the call was so by this
// replica, or by one before it. The library's own verification takes an answer to a
// heartbeat for one, which may have been sent before the call, by a process that
// stood still since; and it counts non-voters.
func (m *majority) confirmTerm(ctx context.Context, term uint64) error {
	if now := m.raft.CurrentTerm(); now != term {
		return fmt.Errorf("%w: this replica led term %d and is in %d", ErrNoLeader, term, now)
	}
	others := m.raft.voters()
	needed := len(others)/2 + 1
	if own := slices.IndexFunc(others, func(voter Member) bool { return voter.ReplicaID == m.raft.ownID }); own >= 0 {
		others, needed = slices.Delete(others, own, own+1), needed-1
	}
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	answers := make(chan error, len(others))
	for _, other := range others {
		asking.Go(func() { answers <- m.askTerm(ctx, other.ReplicaID, term) })
	}
	missing := errors.New("nobody votes")
	for range others {
		if needed <= 0 {
			break
		}
		if err := <-answers; err != nil {
			missing = err
			continue
		}
		needed--
	}
	if needed > 0 {
		return fmt.Errorf("%w: leadership was not confirmed: %w", ErrNoLeader, missing)
	}
	return nil
}

// askTerm returns nil if a voter is in the term.
func (m *majority) askTerm(ctx context.Context, voter string, term uint64) error {
	conn, err := m.network.ConnTo(voter, false)
	if err != nil {
		return err
	}
	answer, err := slimcppb.NewReplicaServiceClient(conn).Confirm(ctx, &slimcppb.ConfirmRequest{})
	switch {
	case err != nil:
		return fmt.Errorf("%s: %s", voter, status.Convert(err).Message())
	case answer.GetReplicaId() != voter:
		return fmt.Errorf("%s answers in place of %s", answer.GetReplicaId(), voter)
	case answer.GetTerm() != term:
		return fmt.Errorf("%s is in term %d, this replica in %d", voter, answer.GetTerm(), term)
	}
	return nil
}
