package simulator

import (
	"errors"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// stableSession is how long a session must last for the wait after it to be the first one again.
	stableSession = time.Minute
	// minRetryDelay is the shortest wait, whatever the backoff says.
	minRetryDelay = 100 * time.Millisecond
	// attemptTimeout bounds an attempt of a node that retries, from its dial to the response.
	attemptTimeout = 30 * time.Second
	// noticeRetryInterval is how often a node that retries offers its queued notices to a full stream.
	noticeRetryInterval = 100 * time.Millisecond
)

// Retries is the backoff of the controller client in a node of SLIM 3.6.1 or later. Such a node waits
// after a lost stream and after a failed registration, and never gives up. Each wait in a row is twice
// the one before, but none is below minRetryDelay.
//
// The zero value stands for an older node. That node reconnects at once after a lost stream, and gives
// up for good after a failed registration.
type Retries struct{ First, Longest time.Duration }

// The backoffs of real nodes.
var (
	// DefaultRetries are those of a node whose file sets no backoff.
	DefaultRetries = Retries{2 * time.Second, 2 * time.Second}
	// ShortRetries are those of deploy/node/node.yaml.
	ShortRetries = Retries{12 * time.Millisecond, 2 * time.Second}
	// SidecarRetries are those of deploy/node/with-sidecar.yaml.
	SidecarRetries = Retries{200 * time.Millisecond, 200 * time.Millisecond}
)

// delay returns the wait that follows a number of earlier waits in a row.
func (r Retries) delay(earlier int) time.Duration {
	const mostDoublings = 16 // More could overflow.
	return max(minRetryDelay, min(r.First<<min(earlier, mostDoublings), r.Longest))
}

// retries reports whether the node is one of SLIM 3.6.1 or later.
func (c *controller) retries() bool { return c.node.options.Retries != Retries{} }

// runRetrying is run for a node that retries. Failed attempts and short sessions are counted apart.
func (ch *controlClient) runRetrying() {
	c := ch.controller
	ch.connectedOnce.Do(func() { close(ch.connected) }) // The node starts without its control plane.
	var failures, shortSessions int
	for {
		var delay time.Duration
		lasted, err := ch.runAttempt()
		switch {
		case ch.isEnding():
			return
		case errors.Is(err, ErrPanicked):
			ch.giveUp(err)
			return
		case err != nil:
			c.node.logger.Debug("registration attempt failed", "error", err)
			delay = c.node.options.Retries.delay(failures)
			failures++
		case lasted >= stableSession:
			delay, failures, shortSessions = c.node.options.Retries.delay(0), 0, 0
		default:
			delay, failures = c.node.options.Retries.delay(shortSessions), 0
			shortSessions++
		}
		ch.closeStream()
		ch.setPhase(Connecting, nil)
		if err == nil { // A failed attempt leaves the links of other control planes alone.
			c.dropOutgoingLinks()
		}
		if !sleep.For(c.ctx, delay) {
			return
		}
	}
}

// runAttempt dials once, registers, and serves the stream. It returns how long the session has lasted.
func (ch *controlClient) runAttempt() (time.Duration, error) {
	deadline := time.Now().Add(attemptTimeout)
	conn, err := ch.dialOnce()
	if err != nil {
		return 0, err
	}
	s, err := ch.openStream(conn)
	if err != nil {
		return 0, err
	}
	ch.setPhase(Joining, nil)
	response, err := ch.register(s, time.Until(deadline))
	if err != nil {
		return 0, err
	}
	registered := time.Now()
	err = ch.runSession(s, response)
	return time.Since(registered), err
}
