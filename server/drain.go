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
	// stopTimeout bounds a shutdown: supervisors kill after 30 s. Of it the replica
	// itself has what drainTimeout, callsTimeout and cutTimeout leave, 4 s or more.
	stopTimeout = 25 * time.Second
	// drainTimeout bounds the way of the nodes to other replicas: the longest delay,
	// a hand-over, and the second over which streams are ended.
	drainTimeout = maxShutdownDelay + handOverTimeout + 2*time.Second
	// maxShutdownDelay bounds shutdown_delay: a supervisor does not wait for ever.
	maxShutdownDelay = 10 * time.Second
	// handOverTimeout bounds what a stopping replica waits for the others.
	handOverTimeout = 5 * time.Second
	// leaderlessLimit is how long it waits for another leader to tell.
	leaderlessLimit = 500 * time.Millisecond
)

// drain is how far this replica is with sending its nodes elsewhere.
type drain struct {
	begun atomic.Bool
	turn  chan struct{} // holds a token while somebody does it
	done  bool          // used by who holds the token
}

// Drain sends the nodes elsewhere in the order that costs them least (protocol
// A3): no newcomers, then the leadership, then the streams, then the relay, at whose
// end the leader gives up what is left of their sessions. It is done once, and
// cannot be undone; a second caller waits for the first. It blocks for some seconds,
// at most drainTimeout.
func (s *Server) Drain(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	select {
	case s.drain.turn <- struct{}{}:
		defer func() { <-s.drain.turn }()
	case <-ctx.Done():
		return fmt.Errorf("the nodes are still on their way elsewhere: %w", ctx.Err())
	}
	if s.drain.done {
		return nil
	}
	s.drain.begun.Store(true)
	s.replica.SetDraining() // others that stop at the same time see it
	err := s.grpcServers.pause()
	sleep.For(ctx, min(s.settings.Sessions.ShutdownDelay, maxShutdownDelay))
	s.handOver(ctx)
	err = errors.Join(err, s.nodes.Drain(ctx))
	s.relay.stop()
	s.drain.done = err == nil
	return err
}

// handOver has another replica lead, and tells whoever leads that this one is
// going. What fails costs the others an election, or nodes a grace.
func (s *Server) handOver(ctx context.Context) {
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
	if s.isMember() && s.nodes.SessionCount() > 0 {
		ctx, cancel := whileLeaderKnown(ctx, s.replica.LeaderKnown)
		defer cancel()
		if err := s.relay.Drain(ctx); err != nil {
			s.logger.Warn("could not notify the leader that this replica stops", "error", err)
		}
	}
}

// whileLeaderKnown returns a context that ends when no leader has been known for
// leaderlessLimit: the others may be stopping, too, and then there will be none.
func whileLeaderKnown(ctx context.Context, known func() (bool, time.Time)) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go sleep.Every(ctx, leaderlessLimit/10, func() {
		if now, since := known(); !now && time.Since(since) > leaderlessLimit {
			cancel()
		}
	})
	return ctx, cancel
}
