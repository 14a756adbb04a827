package sidecar

import (
	"fmt"
	"time"
)

// stuckAttachTimeout is how long one step of stayAttached may take. No step waits for longer than
// idleTimeout or deregisteredBackoff, besides some writes of files, which have timeouts.
const stuckAttachTimeout = 3 * time.Minute

// WhyStuck returns why only a restart can help the sidecar, or "". It takes the locks on which commands and
// messages depend, and so blocks if one of them is never released. None is held during a write to a disk or a network.
func (s *Sidecar) WhyStuck() string {
	if trust := s.options.LinkTrust; trust != nil {
		trust.Status()
	}
	if waits := s.options.RouteWait; waits != nil {
		waits.Counts()
	}
	if dials := s.options.Dials; dials != nil {
		dials.Failures()
	}
	n := s.node.Load()
	if n == nil {
		return ""
	}
	n.holdTimer.status()
	n.ledger.HasPeers()
	if n.attaching.Elapsed() > stuckAttachTimeout {
		return fmt.Sprintf("the stream to the replicas has been neither served nor opened again for %s", stuckAttachTimeout)
	}
	return ""
}
