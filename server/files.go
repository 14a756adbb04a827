package server

import (
	"context"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// followFiles keeps the certificates and the roles up to date until the context ends. It takes
// SIGHUP first: a replica may need a new certificate before it can reach a leader.
func (s *Server) followFiles(ctx context.Context) {
	for ticks := time.Tick(certificateInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		case <-s.agents.Renewed():
		case <-s.options.Hangups:
			if file, err := s.options.Reload(); err == nil {
				s.reloadRoles(file)
			} else {
				s.logger.Warn("the roles stay as they are: the configuration file cannot be loaded")
			}
			sleep.Wake(s.reload)
		}
		s.certificates.update(time.Now())
	}
}
