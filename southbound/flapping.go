package southbound

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// flapBurstBytes is the burst size of a node's rate limit on withdrawals and re-announced names. It
	// covers some 50,000 names of an application that stops.
	flapBurstBytes = 4 << 20
	// flapBytesPerSecond is the sustained rate of a node's withdrawals and re-announced names. Each
	// replica writes all of them to its disk.
	flapBytesPerSecond = 128 << 10
	// maxFinalFlapDebt limits a flapping node's last messages after its stream has ended. They are
	// proposed at once if the node's debt at its rate limiter is below this many bytes, and are dropped
	// otherwise.
	maxFinalFlapDebt = 2 * flapBurstBytes
	// maxFlappingNodes bounds the disconnected nodes whose rate limiter state is remembered.
	maxFlappingNodes = 10_000
)

// flapLimiter slows a node which withdraws and announces names again and again. Proposed bytes add to a
// debt, which drains over time. While the node waits, only the latest operation on each name is kept, so
// nothing is lost and its stream is still read.
type flapLimiter struct {
	bucket           *rate.Limiter // its tokens are bytes
	loggedThrottling atomic.Bool
}

func newFlapLimiter() *flapLimiter {
	return &flapLimiter{bucket: rate.NewLimiter(flapBytesPerSecond, flapBurstBytes)}
}

// charge adds the bytes that are about to be proposed to the debt. The bucket takes at most its burst at once.
func (f *flapLimiter) charge(bytes int) {
	for ; bytes > 0; bytes -= flapBurstBytes {
		f.bucket.ReserveN(time.Now(), min(bytes, flapBurstBytes))
	}
}

// delay returns how long the node must wait before its next proposal.
func (f *flapLimiter) delay() time.Duration {
	return time.Duration(max(-f.bucket.Tokens(), 0) / flapBytesPerSecond * float64(time.Second))
}

// currentDebt returns the debt in bytes.
func (f *flapLimiter) currentDebt() float64 { return flapBurstBytes - f.bucket.Tokens() }

// flapLimiters keeps each node's rate limit across its streams, so that reconnecting does not reset it.
type flapLimiters struct {
	mu                 sync.Mutex
	nodes              map[string]*sharedFlapLimiter
	nodesWithoutStream int // how many of the nodes have no stream
}

type sharedFlapLimiter struct {
	*flapLimiter
	streamCount int // streams that use the entry; guarded by flapLimiters.mu
}

// acquire returns a node's rate limit for use by one of its streams. The stream must call release.
func (f *flapLimiters) acquire(nodeID string) *sharedFlapLimiter {
	f.mu.Lock()
	defer f.mu.Unlock()
	node, ok := f.nodes[nodeID]
	if !ok {
		node = &sharedFlapLimiter{flapLimiter: newFlapLimiter()}
		if f.nodes == nil {
			f.nodes = map[string]*sharedFlapLimiter{}
		}
		f.nodes[nodeID] = node
	} else if node.streamCount == 0 {
		f.nodesWithoutStream--
	}
	node.streamCount++
	return node
}

// release ends a stream's use of a node's rate limiter, and drops the limiter if it has fully drained
// and has no other stream. If more than maxFlappingNodes limiters have no stream, it drops the drained
// ones, and enough others to free a tenth.
func (f *flapLimiters) release(nodeID string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	node := f.nodes[nodeID]
	if node.streamCount--; node.streamCount > 0 {
		return
	}
	if node.currentDebt() == 0 {
		delete(f.nodes, nodeID)
		return
	}
	if f.nodesWithoutStream++; f.nodesWithoutStream <= maxFlappingNodes {
		return
	}
	for id, other := range f.nodes {
		if other.streamCount == 0 && (other.currentDebt() == 0 || f.nodesWithoutStream > maxFlappingNodes-maxFlappingNodes/10) {
			delete(f.nodes, id)
			f.nodesWithoutStream--
		}
	}
}

// throttleFlapping waits while the node is over its rate limit for withdrawals and re-announced names.
// It returns false if the context ends first. After the stream has ended it does not wait, but returns
// false from a debt of maxFinalFlapDebt on, which drops the last messages. That is safe: the node's
// lists are read if it comes back, and its names are removed if it does not.
func (p *sessionProposer) throttleFlapping(ctx context.Context) bool {
	delay := p.flapping.delay()
	if delay > 0 && p.ctx.Err() != nil {
		return p.flapping.currentDebt() < maxFinalFlapDebt
	}
	if delay == 0 {
		return true
	}
	p.service.stats.flapDelays.Add(1)
	if !p.flapping.loggedThrottling.Swap(true) {
		p.log.Warn("node flaps names: slowing it down; further flaps are only counted")
	}
	return sleep.For(ctx, delay)
}
