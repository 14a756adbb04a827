package raftlog

import (
	"sync"
	"time"
)

// hungCall is for how long a call to the disk must make no progress to count as hung.
const hungCall = 5 * time.Second

// Calls times the writes and syncs of Raft's files that are under way, without the pauses of the process.
// The zero value is ready for use.
type Calls struct {
	mu       sync.Mutex
	underWay map[*timedCall]bool
}

type timedCall struct {
	file      string
	watch     stopwatch // since the last progress
	stamp     *string   // the last result of progress; nil before the first
	isProbing bool
}

// Time runs one call to the disk. The call must not wait for another one, or a slow disk would count as hung.
//
// The libraries make several syncs in one call, and tell of none. But between two syncs they change the
// file. So a call that takes long has its time counted anew whenever the result of progress, which may be
// nil, has changed.
func (c *Calls) Time(file string, progress func() string, call func() error) error {
	timed := &timedCall{file: file, watch: stopwatch{readAt: time.Now()}}
	var timer *time.Timer
	c.mu.Lock()
	if c.underWay == nil {
		c.underWay = map[*timedCall]bool{}
	}
	c.underWay[timed] = true
	timer = time.AfterFunc(writeTick, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !c.underWay[timed] {
			return
		}
		timed.watch.read()
		timer.Reset(writeTick)
		if progress != nil && !timed.isProbing {
			timed.isProbing = true
			go c.probe(timed, progress)
		}
	})
	c.mu.Unlock()

	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		timer.Stop()
		delete(c.underWay, timed)
	}()
	return call()
}

// probe looks for progress of a call. It holds no lock meanwhile, since it may hang too.
func (c *Calls) probe(timed *timedCall, progress func() string) {
	stamp := progress()
	c.mu.Lock()
	defer c.mu.Unlock()
	if timed.stamp != nil && *timed.stamp != stamp {
		timed.watch = stopwatch{readAt: time.Now()}
	}
	timed.stamp, timed.isProbing = &stamp, false
}

// Hung returns the file of the call that has hung longest, and for how long. The file is "" if no call hangs.
func (c *Calls) Hung() (file string, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for timed := range c.underWay {
		if ran := timed.watch.read(); ran >= max(hungCall, took) {
			file, took = timed.file, ran
		}
	}
	return file, took
}
