package southbound

import (
	"sync"
	"time"
)

const (
	// batchWindow is how long a registration waits at most for others to share its log entry.
	// Each entry costs every replica two writes to its disk.
	batchWindow = 100 * time.Millisecond
	// unbatchedPerSecond is how many registrations in each second are proposed without waiting.
	unbatchedPerSecond = 50
)

// registrationBatcher batches registrations while a fleet starts or moves to this replica.
type registrationBatcher struct {
	mu            sync.Mutex
	secondBeganAt time.Time // start of the current second
	count         int       // registrations in the current second
}

// delay counts a registration, and returns how long it waits before it is proposed.
func (b *registrationBatcher) delay() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.secondBeganAt) >= time.Second {
		b.secondBeganAt, b.count = time.Now(), 0
	}
	if b.count++; b.count <= unbatchedPerSecond {
		return 0
	}
	return batchWindow - time.Since(b.secondBeganAt)%batchWindow
}
