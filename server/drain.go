package server

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// stopTimeout is the timeout of a whole shutdown, since supervisors kill after 30 s. After
	// backgroundHeadStart, drainTimeout, operatorCallsTimeout and forceStopTimeout, 3 s or more remain for
	// stopping Raft and closing the files.
	stopTimeout = 25 * time.Second
	// drainTimeout is the timeout for moving the nodes to other replicas. It covers the longest
	// shutdown delay, a leadership transfer, and the second over which streams are ended.
	drainTimeout = maxShutdownDelay + handOverTimeout + 2*time.Second
	// maxShutdownDelay caps shutdown_delay, since a supervisor does not wait for ever.
	maxShutdownDelay = 10 * time.Second
	// handOverTimeout is how long a stopping replica may take to transfer the leadership and notify the leader.
	handOverTimeout = 5 * time.Second
	// noLeaderTimeout is how long a stopping replica that knows no leader waits for one, in order to
	// notify it of the stop.
	noLeaderTimeout = 500 * time.Millisecond
)

// drainState is the progress of moving this replica's nodes to other replicas.
type drainState struct {
	begun     atomic.Bool
	semaphore chan struct{} // full while Drain runs
	done      bool          // guarded by semaphore
}

// Drain moves the nodes to other replicas in the order that costs them least (protocol A3). It stops
// accepting nodes, transfers the leadership, ends the streams, and stops the relay, upon which the
// leader ends the remaining sessions. It runs once and cannot be undone; a second caller waits for the
// first. It blocks for some seconds, at most drainTimeout.
func (s *Server) Drain(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	select {
	case s.drain.semaphore <- struct{}{}:
		defer func() { <-s.drain.semaphore }()
	case <-ctx.Done():
		return fmt.Errorf("the nodes are still on their way elsewhere: %w", ctx.Err())
	}
	if s.drain.done {
		return nil
	}
	s.drain.begun.Store(true)
	s.replica.SetDraining() // so that other replicas that stop at the same time do not count on this one
	err := s.grpcServers.pauseSouthbound()
	sleep.For(ctx, min(s.settings.Sessions.ShutdownDelay, maxShutdownDelay))
	s.handOverLeadership(ctx)
	err = errors.Join(err, s.nodeService.Drain(ctx))
	s.relay.stop()
	s.drain.done = err == nil
	return err
}

// handOverLeadership transfers the leadership if this replica leads, and notifies the leader that this
// replica stops. A failed transfer costs the other replicas an election, and a failed notice costs the
// nodes a grace period.
func (s *Server) handOverLeadership(ctx context.Context) {
	if s.settings.Cluster == nil || s.replica.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	if !s.replica.QuorumRemains(ctx) {
		s.logger.Info("too few replicas remain to elect a leader: stopping without notifying one")
		return
	}
	if err := s.replica.HandOver(ctx); err != nil {
		s.logger.Warn("could not transfer the leadership", "error", err)
	}
	if s.isMember() && s.nodeService.SessionCount() > 0 {
		ctx, cancel := whileLeaderKnown(ctx, s.replica.LeaderKnown)
		defer cancel()
		if err := s.relay.Drain(ctx); err != nil {
			s.logger.Warn("could not notify the leader that this replica stops", "error", err)
		}
	}
}

// whileLeaderKnown returns a context that is cancelled when no leader has been known for
// noLeaderTimeout. The other replicas may be stopping too, and then no leader will come.
func whileLeaderKnown(ctx context.Context, known func() (bool, time.Time)) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go sleep.Every(ctx, noLeaderTimeout/10, func() {
		if now, since := known(); !now && time.Since(since) > noLeaderTimeout {
			cancel()
		}
	})
	return ctx, cancel
}
