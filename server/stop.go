package server

import (
	"context"
	"errors"
)

// Stop shuts the server down: it drains the nodes, ends operators' calls, and then stops the replica.
// The context bounds the whole. The first two steps have shorter timeouts, so they cannot use up the
// time that the replica needs.
func (s *Server) Stop(ctx context.Context) error {
	s.stopBackground()
	s.stopping.Store(true)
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
	s.stopBackground()
	if s.componentsCreated.Load() {
		s.relay.stop() // stop the relay first, so that the leader is not notified when the streams end
		s.grpcServers.forceStop()
	}
	return s.close(ctx)
}

func (s *Server) stopBackground() {
	s.cancelBackground(context.Canceled)
	s.running.Wait()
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
	s.audit.close(ctx)
	s.tracer.Close(ctx)
	s.spireAgents.Close()
	s.stopRaftMetrics()
	return errors.Join(problems...)
}
