package server

import (
	"context"
	"errors"
)

// Stop ends the server: its nodes go elsewhere, then operators' calls end, then the
// replica. Neither nodes nor operators can take the time that the replica needs. The
// context bounds the whole; nodes and calls get less of it.
func (s *Server) Stop(ctx context.Context) error {
	s.endBackground()
	s.stopping.Store(true)
	s.health.Shutdown()
	var drained error
	if s.opened.Load() {
		drained = s.Drain(ctx)
		s.grpcServers.stop()
	}
	return errors.Join(drained, s.close(ctx))
}

// Kill ends a server as the end of its process would: nobody is told, and streams and
// calls are cut. The context bounds the end of the replica.
func (s *Server) Kill(ctx context.Context) error {
	s.endBackground()
	if s.opened.Load() {
		s.relay.stop() // first, lest the leader hears of the ends of streams
		s.grpcServers.cut()
	}
	return s.close(ctx)
}

func (s *Server) endBackground() {
	s.end(context.Canceled)
	s.running.Wait()
}

// close ends what Start has made, the last first.
func (s *Server) close(ctx context.Context) error {
	var problems []error
	if s.relay != nil {
		s.relay.stop()
		s.nodes.Close()
	}
	if s.replica != nil {
		problems = append(problems, s.replica.Shutdown(ctx))
	}
	problems = append(problems, s.closeAdmin())
	s.audit.close(ctx)
	s.tracer.Close(ctx)
	s.agents.Close()
	s.releaseRaft()
	return errors.Join(problems...)
}
