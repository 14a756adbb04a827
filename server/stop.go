package server

import (
	"context"
	"errors"
	"time"
)

const (
	// backgroundHeadStart is how long a stop waits for the background goroutines before it drains. One
	// that hangs in a file must not keep the leadership here.
	backgroundHeadStart = time.Second
	// backgroundTimeout is how long the end of a stop waits for those that still run.
	backgroundTimeout = 2 * time.Second
)

// Stop shuts the server down: it drains the nodes, ends operators' calls, and then stops the replica.
// The context bounds the whole. The first two steps have shorter timeouts, so they cannot use up the
// time that the replica needs.
func (s *Server) Stop(ctx context.Context) error {
	s.stopping.Store(true) // first, so that a gate which outlasts the wait does not accept nodes again
	s.stopBackground(ctx)
	s.health.Shutdown()
	var drained error
	if s.componentsCreated.Load() {
		drained = s.Drain(ctx)
		s.grpcServers.stop()
	}
	return errors.Join(drained, s.close(ctx))
}

// Kill stops a server as if its process had died: it notifies nobody, and cuts all streams and calls.
// The context bounds the shutdown of the replica.
func (s *Server) Kill(ctx context.Context) error {
	s.stopBackground(ctx)
	if s.componentsCreated.Load() {
		s.relay.stop() // stop the relay first, so that the leader is not notified when the streams end
		s.grpcServers.forceStop()
	}
	return s.close(ctx)
}

func (s *Server) stopBackground(ctx context.Context) {
	s.cancelBackground(context.Canceled)
	s.awaitBackground(ctx, backgroundHeadStart)
}

// awaitBackground reports whether the background goroutines have ended within a timeout.
func (s *Server) awaitBackground(ctx context.Context, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.running.Wait()
	}()
	select {
	case <-ended:
		return true
	case <-ctx.Done():
		return false
	}
}

// close closes what Start has created, in reverse order.
func (s *Server) close(ctx context.Context) error {
	var problems []error
	if s.relay != nil {
		s.relay.stop()
		s.nodeService.Close()
	}
	if s.replica != nil {
		problems = append(problems, s.replica.Shutdown(ctx))
	}
	problems = append(problems, s.closeAdmin())
	if !s.awaitBackground(ctx, backgroundTimeout) && ctx.Err() == nil {
		s.logger.Warn("stopping although background work has not ended: a file system may hang")
	}
	s.audit.close(ctx)
	s.tracer.Close(ctx)
	s.spireAgents.Close()
	s.stopRaftMetrics()
	return errors.Join(problems...)
}
