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

// confirmTimeout is how long a leader waits for a majority to confirm its term.
const confirmTimeout = time.Second

// grpcReadPeers makes the calls to other replicas that a linearizable read needs: a leader confirms
// its term with a majority, and a follower fetches the read index. It implements readPeers.
type grpcReadPeers struct {
	leaderClient
	life *lifetime
	// useVerifyLeader makes reads use the library's VerifyLeader. Only tests set it, to reproduce the
	// bug that confirmTerm avoids.
	useVerifyLeader bool

	readIndexCalls batchedCall // batches the requests for the leader's read index
}

func (m *grpcReadPeers) leaderIndex(ctx context.Context) (uint64, error) {
	return m.readIndexCalls.do(ctx)
}

func (m *grpcReadPeers) waitForRetry(ctx context.Context, changed <-chan struct{}) bool {
	return m.leaderWatch.waitChange(ctx, changed)
}

func (m *grpcReadPeers) confirmLeadership(term uint64) error {
	if m.useVerifyLeader {
		return m.raft.verifyLeader()
	}
	ctx, cancel := context.WithTimeout(m.life.ctx, confirmTimeout)
	defer cancel()
	return m.confirmTerm(ctx, term)
}

// fetchReadIndex requests a read index from the leader. It blocks until the leader answers, another
// replica leads, or 10 s have passed.
func (m *grpcReadPeers) fetchReadIndex() (uint64, error) {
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

// confirmTerm verifies that this replica still leads: it requests the other voters' terms, and succeeds
// once a majority of all voters is in the given term. It checks this replica's own term too, since the
// replica may have voted for another and not yet know that it has lost the leadership.
//
// A leader of a later term needs a vote from that majority, and the voter can have cast it only after
// it answered here. So every command that completed before the call was completed by this leader or an
// earlier one.
//
// The library's VerifyLeader is not safe for this. It accepts a heartbeat response that may have been
// sent before the call, by a process that has been paused since, and it counts non-voters.
func (m *grpcReadPeers) confirmTerm(ctx context.Context, term uint64) error {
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
		asking.Go(func() { answers <- m.checkVoterTerm(ctx, other.ReplicaID, term) })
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

// checkVoterTerm returns nil if a voter answers that it is in the given term.
func (m *grpcReadPeers) checkVoterTerm(ctx context.Context, voter string, term uint64) error {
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
