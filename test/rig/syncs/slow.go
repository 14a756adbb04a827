package syncs

import (
	"os/exec"
	"sync/atomic"
	"time"
)

// SlowDisk delays the syncs of the programs that it starts, by a time that a test can change while they
// run. The zero value delays nothing.
type SlowDisk struct {
	delay   atomic.Int64 // a time.Duration
	delayed atomic.Int64
}

// Start is like cmd.Start, and fits the field Starter in package process.
func (d *SlowDisk) Start(cmd *exec.Cmd) error {
	return Start(cmd, Sync, func(Call) Answer {
		delay := time.Duration(d.delay.Load())
		if delay > 0 {
			d.delayed.Add(1)
		}
		return Answer{Delay: delay}
	})
}

// SetDelay sets how much longer each further sync takes. A sync that already waits keeps its delay.
func (d *SlowDisk) SetDelay(delay time.Duration) { d.delay.Store(int64(delay)) }

// DelayedSyncs counts the syncs that got a delay. With it a test can check that its fault has happened.
func (d *SlowDisk) DelayedSyncs() int64 { return d.delayed.Load() }
