//go:build disks

package disks_test

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

// trap makes chosen calls of one machine hang, until it is opened or the case ends.
type trap struct {
	open context.CancelFunc

	mu       sync.Mutex
	caughtAt time.Time // when the first call began to hang; zero before that
	caught   syncs.Call
}

// setTrap returns a trap for the calls that a function accepts. That function sees one call at a time.
func (x *trial) setTrap(watched *machine, accepts func(syncs.Call) bool) *trap {
	closed, open := context.WithCancel(x.t.Context())
	t := &trap{open: open}
	x.power.hinder(func(m *machine, call syncs.Call) {
		if m == watched && closed.Err() == nil && t.catches(call, accepts) {
			<-closed.Done()
		}
	})
	return t
}

func (t *trap) catches(call syncs.Call, accepts func(syncs.Call) bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !accepts(call) {
		return false
	}
	if t.caughtAt.IsZero() {
		t.caughtAt, t.caught = time.Now(), call
	}
	return true
}

// first returns the first call that hangs, and since when.
func (t *trap) first() (syncs.Call, time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.caught, t.caughtAt
}

// check returns an error until a call hangs.
func (t *trap) check() error {
	_, since := t.first()
	return unless(!since.IsZero(), "the replica has made no such call")
}

// delaySyncs makes each sync that a function accepts take longer, until end is called.
func (x *trial) delaySyncs(delay time.Duration, accepts func(*machine, syncs.Call) bool) (end func()) {
	var hasEnded atomic.Bool
	x.power.hinder(func(m *machine, call syncs.Call) {
		if call.Kind == syncs.Sync && !hasEnded.Load() && accepts(m, call) {
			<-time.After(delay)
		}
	})
	return func() { hasEnded.Store(true) }
}
