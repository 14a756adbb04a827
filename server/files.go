package server

import (
	"context"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// restartCheckBackoffFactor limits the cost of checking whether a restart would work, since a
// configuration file may have 16 MiB. The next check begins no sooner than this many times the duration
// of the last one.
const restartCheckBackoffFactor = 20

// watchFiles keeps the certificates and the roles up to date until the context ends, and checks whether
// a restart would work with the files on the disk. It handles SIGHUP before the fleet configuration is
// reloaded, since a replica may need a new certificate before it can reach a leader.
func (s *Server) watchFiles(ctx context.Context) {
	var checkDue time.Time
	for ticks := time.Tick(certificateInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		case <-s.spireAgents.Renewed():
		case <-s.options.Hangups:
			if file, err := s.options.Reload(); err == nil {
				s.reloadRoles(file)
				s.backups.reload(file)
				s.roster.SetAddress(siteAddress(file))
			} else {
				s.logger.Warn("the roles stay as they are: the configuration file cannot be loaded")
			}
			sleep.Wake(s.reloadRequested)
			checkDue = time.Time{}
		}
		s.certificates.reloadAll(time.Now())
		if begun := time.Now(); !begun.Before(checkDue) {
			s.checkRestart(begun)
			checkDue = begun.Add(restartCheckBackoffFactor * time.Since(begun))
		}
	}
}
