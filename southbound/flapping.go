package southbound

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slim-cp/slim-cp/southbound/retry"
)

const (
	// flapBurstBytes of withdrawals, and of names that come back, a node may have
	// proposed at once: some 50,000 names of an application that stops.
	flapBurstBytes = 4 << 20
	// flapBytesPerSecond is what it may have proposed in the long run. Each replica
	// writes all of it to its disk.
	flapBytesPerSecond = 128 << 10
	// flapMostDebt is up to which debt the final messages of a stream do not wait.
	flapMostDebt = 2 * flapBurstBytes
	// maxFlapping bounds how many nodes are remembered without a stream.
	maxFlapping = 10_000
)

// flapping slows a node that withdraws and announces names again and again: what it
// has proposed beyond its allowance is a debt, which time pays. Meanwhile only the latest
// operation on each name is kept, so that nothing is lost and the node is read on.
type flapping struct {
	mu     sync.Mutex
	debt   float64   // bytes
	at     time.Time // debt was true then
	logged atomic.Bool
}

// charge counts what is about to be proposed.
func (f *flapping) charge(bytes int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.settle()
	f.debt += float64(bytes)
}

// wait is how long nothing more may be proposed.
func (f *flapping) wait() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.settle()
	return time.Duration(max(f.debt-flapBurstBytes, 0) / flapBytesPerSecond * float64(time.Second))
}

// owed returns the debt.
func (f *flapping) owed() float64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.settle()
	return f.debt
}

// settle lets time pay. f.mu is held.
func (f *flapping) settle() {
	now := time.Now()
	f.debt = max(f.debt-now.Sub(f.at).Seconds()*flapBytesPerSecond, 0)
	f.at = now
}

// flappingNodes remembers what nodes owe, so that another stream does not begin anew.
type flappingNodes struct {
	mu    sync.Mutex
	nodes map[string]*flappingNode
	gone  int // of nodes: without a stream
}

type flappingNode struct {
	flapping
	streams int // that use it; guarded by flappingNodes.mu
}

// enter returns what a node owes, for one of its streams. leave follows.
func (f *flappingNodes) enter(nodeID string) *flappingNode {
	f.mu.Lock()
	defer f.mu.Unlock()
	node, ok := f.nodes[nodeID]
	if !ok {
		node = &flappingNode{}
		if f.nodes == nil {
			f.nodes = map[string]*flappingNode{}
		}
		f.nodes[nodeID] = node
	} else if node.streams == 0 {
		f.gone--
	}
	node.streams++
	return node
}

// leave forgets a node that owes nothing and has no other stream. If there are
// too many, those that owe nothing any more go, and some of the others.
func (f *flappingNodes) leave(nodeID string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	node := f.nodes[nodeID]
	if node.streams--; node.streams > 0 {
		return
	}
	if node.owed() == 0 {
		delete(f.nodes, nodeID)
		return
	}
	if f.gone++; f.gone <= maxFlapping {
		return
	}
	for id, other := range f.nodes {
		if other.streams == 0 && (other.owed() == 0 || f.gone > maxFlapping-maxFlapping/10) {
			delete(f.nodes, id)
			f.gone--
		}
	}
}

// slow waits while the node has flapped too much; it returns false if the context ended
// first. The final messages of a stream that has ended do not wait. Those of a node
// that owes very much are dropped: its lists are read when it comes back, and its names
// go if it does not.
func (p *proposals) slow(ctx context.Context) bool {
	delay := p.flapping.wait()
	if delay > 0 && p.ctx.Err() != nil {
		return p.flapping.owed() < flapMostDebt
	}
	if delay == 0 {
		return true
	}
	p.service.stats.slowed.Add(1)
	if !p.flapping.logged.Swap(true) {
		p.log.Warn("node flaps names: slowing it down; further flaps are only counted")
	}
	return retry.Pause(ctx, delay)
}
