package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// A replica that could not write its log does not stand for election for
	// candidacyBackoff, twice as long after each further failure, and longer while
	// the disk takes nothing.
	candidacyBackoff    = 2 * time.Second
	maxCandidacyBackoff = time.Minute
	// withdrawn is in the place of Raft's timeouts meanwhile.
	withdrawn = 10 * 365 * 24 * time.Hour
)

// logWrites counts the writes to the log that failed.
type logWrites struct {
	mu       sync.Mutex
	failed   bool // the last one
	failures int
	changed  chan struct{} // closed at the next one that fails, or that ends a failure
}

func (w *logWrites) note(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil && !w.failed {
		return
	}
	w.failed = err != nil
	if w.failed {
		w.failures++
	}
	if w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
}

// failing reports whether the last write failed, and how many did so far. The channel
// is closed when that changes.
func (w *logWrites) failing() (failing bool, failures int, changed <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.changed == nil {
		w.changed = make(chan struct{})
	}
	return w.failed, w.failures, w.changed
}

// watchCandidacy keeps a replica that cannot write its log from standing for election
// again and again: it would win, lose its leadership at the first write, and raise the
// term each time. As a follower it goes on, and its next successful write ends this.
func (k *logKeeper) watchCandidacy(ctx context.Context) {
	stands, seen, backoff := true, 0, candidacyBackoff
	for {
		failing, failures, changed := k.writes.failing()
		stood := stands
		var retry <-chan time.Time
		switch {
		case !failing:
			stands, seen, backoff = true, failures, candidacyBackoff
		case failures > seen:
			stands, seen = false, failures
			retry = time.After(backoff)
			backoff = min(2*backoff, maxCandidacyBackoff)
		case k.dir.TrialWrite() == nil:
			stands = true
		default:
			retry = time.After(candidacyBackoff)
		}
		if stands != stood {
			k.setCandidacy(stands)
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

func (k *logKeeper) setCandidacy(stands bool) {
	heartbeat, election := withdrawn, withdrawn
	if stands {
		heartbeat, election = k.options.Timings.Heartbeat, k.options.Timings.Election
		k.logger.Info("the log can be written again: this replica stands for election")
	} else {
		k.logger.Error("cannot write the log: free or replace the disk; until then this replica does not stand for election", "data_dir", k.options.DataDir)
	}
	err := k.reloadRaft(func(config *raft.ReloadableConfig) {
		config.HeartbeatTimeout, config.ElectionTimeout = heartbeat, election
	})
	if err != nil {
		k.logger.Warn("could not change the election timeouts", "error", err)
	}
}

// reloadRaft changes some of the library's settings, and keeps the others.
func (k *logKeeper) reloadRaft(change func(*raft.ReloadableConfig)) error {
	k.reloading.Lock()
	defer k.reloading.Unlock()
	config := k.raft.ReloadableConfig()
	change(&config)
	return k.raft.ReloadConfig(config)
}
