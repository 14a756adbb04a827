package inbound

import (
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/slim-cp/slim-cp/internal/network/frames"
)

// answerTimeout bounds the wait for the node's answer to a health probe.
const answerTimeout = 3 * time.Second

// IsHealthy reports whether the node answers a probe, and at least half of the neighbours have shown a
// sign of life within silentAfter (protocol B4). If silentAfter is 0, only the node is checked. A stall
// affects neither check, since pings and new connections bypass it.
func (g *Gate) IsHealthy(silentAfter time.Duration) bool {
	return g.nodeProber.isResponsive() && (silentAfter == 0 || !g.meter.IsMostlySilent(silentAfter))
}

// nodeProber checks that the node responds to HTTP/2. A TCP connect is not enough, since the kernel
// accepts connections for a hung node.
type nodeProber struct {
	dial     func() (net.Conn, error)
	inFlight singleflight.Group
	// lastProbeUnanswered is true while the latest probe is pending or has failed.
	lastProbeUnanswered atomic.Bool
}

// isResponsive sends an HTTP/2 preface, and reports whether the node replies. Concurrent callers share one probe.
func (p *nodeProber) isResponsive() bool {
	_, err, _ := p.inFlight.Do("", func() (any, error) {
		p.lastProbeUnanswered.Store(true)
		err := p.probe()
		p.lastProbeUnanswered.Store(err != nil)
		return nil, err
	})
	return err == nil
}

// isHung reports whether the latest probe is unanswered, and a probe now fails too.
func (p *nodeProber) isHung() bool { return p.lastProbeUnanswered.Load() && !p.isResponsive() }

func (p *nodeProber) probe() error {
	node, err := p.dial()
	if err != nil {
		return err
	}
	defer node.Close()
	_ = node.SetDeadline(time.Now().Add(answerTimeout)) // If SetDeadline fails, the write fails too.
	if _, err := node.Write(frames.Header{Type: frames.Settings}.AppendTo([]byte(frames.ClientPreface))); err != nil {
		return err
	}
	_, err = node.Read(make([]byte, 256))
	return err
}
