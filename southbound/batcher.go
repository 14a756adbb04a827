package southbound

import (
	"sync"
	"time"
)

const (
	// stormWindow is how long a registration waits at most for others to share its log entry.
	// Each entry costs every replica two writes to its disk.
	stormWindow = 100 * time.Millisecond
	// stormFree registrations of each second do not wait.
	stormFree = 50
)

// storm batches registrations while a fleet starts or moves to this replica.
type storm struct {
	mu    sync.Mutex
	began time.Time // the present second
	count int       // registrations in it
}

// delay counts a registration, and returns how long it waits before it is proposed.
func (s *storm) delay() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.began) >= time.Second {
		s.began, s.count = time.Now(), 0
	}
	if s.count++; s.count <= stormFree {
		return 0
	}
	return stormWindow - time.Since(s.began)%stormWindow
}
