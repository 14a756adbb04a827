package budget

import (
	"container/list"
	"context"
	"sync"
)

// Memory is what requests and answers under way may take together, in bytes. It is
// taken before they are read, all that one needs at once, so that none of them waits
// for another one that waits. Create it with NewMemory.
type Memory struct {
	limit    int
	perOwner int

	mu      sync.Mutex
	used    int
	owners  map[string]int // what each holds
	waiting list.List      // of *memoryWaiter, the oldest first
	refused uint64
}

// memoryWaiter waits for memory.
type memoryWaiter struct {
	bytes int
	ready chan struct{} // closed: it has it
}

// NewMemory bounds what is held together, and what one owner may hold of it in calls
// that do not wait.
func NewMemory(limit, perOwner int) *Memory {
	return &Memory{limit: limit, perOwner: perOwner, owners: map[string]int{}}
}

// Cost is what an encoded message takes until it is decoded, and decoded: Codec bounds
// that.
func Cost(encoded int) int { return encoded + maxExpansion*encoded + expansionFloor }

// TryAcquire takes bytes for an owner; false: there are too few, or the owner has too
// many. release may be called more than once.
func (m *Memory) TryAcquire(owner string, bytes int) (release func(), ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waiting.Len() > 0 || m.used+bytes > m.limit || m.owners[owner]+bytes > m.perOwner {
		m.refused++
		return nil, false
	}
	m.used += bytes
	m.owners[owner] += bytes
	return sync.OnceFunc(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.owners[owner] -= bytes; m.owners[owner] == 0 {
			delete(m.owners, owner)
		}
		m.release(bytes)
	}), true
}

// Acquire waits for bytes, in the order of the calls. Who wants more than all has all.
// release may be called more than once.
func (m *Memory) Acquire(ctx context.Context, bytes int) (release func(), err error) {
	bytes = min(bytes, m.limit)
	release = sync.OnceFunc(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.release(bytes)
	})
	m.mu.Lock()
	if m.waiting.Len() == 0 && m.used+bytes <= m.limit {
		m.used += bytes
		m.mu.Unlock()
		return release, nil
	}
	w := &memoryWaiter{bytes: bytes, ready: make(chan struct{})}
	element := m.waiting.PushBack(w)
	m.mu.Unlock()
	select {
	case <-w.ready:
		return release, nil
	case <-ctx.Done():
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	select {
	case <-w.ready: // meanwhile
		m.release(bytes)
	default:
		m.waiting.Remove(element)
		m.grant() // who waits behind may need less
	}
	return nil, context.Cause(ctx)
}

// release gives bytes back. m.mu is held.
func (m *Memory) release(bytes int) {
	m.used -= bytes
	m.grant()
}

// grant gives to who waits longest what there is. m.mu is held.
func (m *Memory) grant() {
	for first := m.waiting.Front(); first != nil; first = m.waiting.Front() {
		w := first.Value.(*memoryWaiter)
		if m.used+w.bytes > m.limit {
			return
		}
		m.used += w.bytes
		m.waiting.Remove(first)
		close(w.ready)
	}
}

// Used returns the bytes that are taken.
func (m *Memory) Used() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used
}

// Limit returns how many bytes there are.
func (m *Memory) Limit() int { return m.limit }

// Refused returns how often TryAcquire found no room.
func (m *Memory) Refused() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.refused
}
