package outbox

import (
	"cmp"
	"sync"
	"time"
)

const (
	// maxLinkBytes bounds the memory of one outbox, and maxPoolBytes that of all.
	maxLinkBytes, maxPoolBytes = 32 << 20, 256 << 20
	// memoryLimitDivisor is the part of a memory limit that the outboxes may use. The rest is for the
	// links' buffers, the node's routes and the garbage collector.
	memoryLimitDivisor = 4
	// reserveDivisor is the part of the pool that is kept for the sites with little waiting, and for the
	// credit that the node already has.
	reserveDivisor = 8
)

// Pool bounds the memory of all outboxes of a sidecar. When it is full, each group with waiting messages
// is due an equal share, however many links it opens. Create it with NewPool.
type Pool struct {
	bound int

	// mu also guards every queue. It is locked after Conn.mu, and not while messages pass a link directly.
	mu     sync.Mutex
	memory int
	// backlogged has the queues in which messages wait, and memoryByGroup what their groups are charged.
	backlogged    map[*queue]bool
	memoryByGroup map[string]int
	dropped, lost uint64
}

// NewPool returns the pool for a process that may use memoryLimit bytes. 0 means that it has no limit.
func NewPool(memoryLimit int64) *Pool {
	p := &Pool{bound: maxPoolBytes, backlogged: map[*queue]bool{}, memoryByGroup: map[string]int{}}
	if memoryLimit > 0 {
		p.bound = int(min(maxPoolBytes, memoryLimit/memoryLimitDivisor))
	}
	return p
}

func (p *Pool) charge(group string, growth int) {
	p.memory += growth
	if p.memoryByGroup[group] += growth; p.memoryByGroup[group] == 0 {
		delete(p.memoryByGroup, group)
	}
}

// room is how much memory makes the pool full.
func (p *Pool) room() int { return p.bound - p.bound/reserveDivisor }

// exceedsShare reports whether the pool is full, and a group has more than its share of it.
func (p *Pool) exceedsShare(group string) bool {
	return p.memory > p.room() && p.memoryByGroup[group] > p.room()/len(p.memoryByGroup)
}

// makeRoom drops messages for slow sites, while q is full or a group exceeds its share.
func (p *Pool) makeRoom(q *queue) {
	for q.memory > maxLinkBytes && q.isSlow(time.Now()) {
		q.shed()
	}
	for p.memory > p.room() {
		largest := p.largestSlow()
		if largest == nil {
			return
		}
		largest.shed()
	}
}

// largestSlow returns the largest outbox of the largest group that is slow and exceeds its share, or nil.
func (p *Pool) largestSlow() (largest *queue) {
	isLarger := func(a, b *queue) bool {
		return cmp.Or(cmp.Compare(p.memoryByGroup[a.group], p.memoryByGroup[b.group]), cmp.Compare(a.memory, b.memory)) > 0
	}
	now := time.Now()
	for q := range p.backlogged {
		if q.isSlow(now) && p.exceedsShare(q.group) && (largest == nil || isLarger(q, largest)) {
			largest = q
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
