package progress

import (
	"sync/atomic"
	"time"
)

// Step times the present step of one loop. Its zero value is idle, and it is safe for concurrent use.
type Step struct{ began atomic.Pointer[time.Time] }

// Begin marks the beginning of a step, which ends the one before.
func (s *Step) Begin() { s.began.Store(new(time.Now())) }

// End marks the loop as idle.
func (s *Step) End() { s.began.Store(nil) }

// Elapsed returns how long the present step has taken so far, or 0 if the loop is idle.
func (s *Step) Elapsed() time.Duration {
	if began := s.began.Load(); began != nil {
		return time.Since(*began)
	}
	return 0
}
