package outbox

import (
	"sync"
	"time"
)

const (
	// maxLinkBytes bounds the memory of one outbox, and maxPoolBytes that of all.
	maxLinkBytes, maxPoolBytes = 32 << 20, 256 << 20
	// memoryLimitDivisor is the part of a memory limit that the outboxes may use. The rest is for the
	// links' buffers, the node's routes and the garbage collector.
	memoryLimitDivisor = 4
)

// Pool bounds the memory of all outboxes of a sidecar. Create it with NewPool.
type Pool struct {
	bound int

	// mu also guards every queue. It is locked after Conn.mu, and not while messages pass a link directly.
	mu            sync.Mutex
	links, memory int
	// backlogged has the queues in which messages wait.
	backlogged    map[*queue]bool
	dropped, lost uint64
}

// NewPool returns the pool for a process that may use memoryLimit bytes. 0 means that it has no limit.
func NewPool(memoryLimit int64) *Pool {
	p := &Pool{bound: maxPoolBytes, backlogged: map[*queue]bool{}}
	if memoryLimit > 0 {
		p.bound = int(min(maxPoolBytes, memoryLimit/memoryLimitDivisor))
	}
	return p
}

func (p *Pool) newQueue() *queue {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.links++
	return &queue{pool: p}
}

// isFull reports whether the outboxes have used up their memory. Up to half of the bound is set aside
// for the credit that the node has on each link, since credit cannot be taken back.
func (p *Pool) isFull() bool { return p.memory > max(p.bound-p.links*nodeWindow, p.bound/2) }

// makeRoom drops messages for slow sites while q or the pool is full. In a full pool only the largest
// outbox loses messages. If its site is fast, nothing is dropped, and the node has to wait.
func (p *Pool) makeRoom(q *queue) {
	for q.memory > maxLinkBytes && q.isSlow(time.Now()) && q.droppableBytes() > 0 {
		q.dropNewest()
	}
	for p.isFull() {
		now := time.Now()
		largest := p.largest(now)
		if largest == nil || !largest.isSlow(now) {
			return
		}
		largest.dropNewest()
	}
}

// largest returns the outbox that can free the most bytes, by drops if its site is slow, and else by
// delivering them. It returns nil if none can.
func (p *Pool) largest(now time.Time) (largest *queue) {
	most := 0
	for q := range p.backlogged {
		bytes := q.bytes
		if q.isSlow(now) {
			bytes = q.droppableBytes()
		}
		if bytes > most {
			largest, most = q, bytes
		}
	}
	return largest
}

// Totals describes all outboxes together.
type Totals struct {
	// Memory is what they use now, and Bound the most that they may, in bytes.
	Memory, Bound int
	// Dropped and Lost count since the sidecar's start, as those of State do for one link.
	Dropped, Lost uint64
}

// Totals returns the current totals. It never blocks on a link.
func (p *Pool) Totals() Totals {
	p.mu.Lock()
	defer p.mu.Unlock()
	return Totals{Memory: p.memory, Bound: p.bound, Dropped: p.dropped, Lost: p.lost}
}
